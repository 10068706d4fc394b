// The chains and simulators under forced guesses. Delay is free, and progress is judged after the forcing has ended.
import { judgeProgress } from '../../features/uplinks/line/progress.ts';
import { Tunnel } from '../../features/uplinks/line/tunnel.ts';
import { playChain } from '../chains/play.ts';
import { ChainSite } from '../chains/site.ts';
import { World } from '../dispatch/world.ts';
import { simulate } from '../simulate/play.ts';
import { drawTrial, withBatches, withLostAnswer } from '../simulate/scenarios.ts';
import type { Forcing } from './forcing.ts';

const FORCED_MS = 20_000;
const RECOVERY_MS = 120_000;

/** Each plays a seed, and returns its breaches or null. */
export function stagesOf(forcing: Forcing): Record<string, (seed: number) => Promise<string | null>> {
  const unforced = <A extends unknown[], R>(method: (...args: A) => Promise<R>) =>
    function (this: unknown, ...args: A): Promise<R> {
      const { applies } = forcing;
      forcing.applies = () => false;
      return method.apply(this, args).finally(() => Object.assign(forcing, { applies }));
    };
  ChainSite.prototype.settle = unforced(ChainSite.prototype.settle);
  Tunnel.prototype.drain = unforced(Tunnel.prototype.drain);
  const { run } = World.prototype;
  World.prototype.run = function (...args) {
    const endMs = this.clock.mono() + FORCED_MS;
    forcing.applies = () => this.clock.mono() < endMs;
    return run.apply(this, args).finally(() => Object.assign(forcing, { applies: () => true }));
  };
  return {
    chain: (seed) => playChain(seed),
    line: (seed) => judgeProgress(seed, true),
    queue: async (seed) => {
      const drawn = drawTrial(seed);
      if (drawn.large) return null;
      const packed = drawn.kind === 'mqtt' && seed % 2 === 0 ? withBatches(drawn, seed) : drawn;
      const trial = drawn.kind === 'mqtt' && seed % 3 === 0 ? withLostAnswer(packed, seed) : packed;
      const figures = await simulate({ ...trial, graceMs: trial.graceMs + RECOVERY_MS }, seed);
      const isExcused = (text: string): boolean => [...forcing.changed].some(({ costs }) => costs.includes(text));
      const most = {
        lost: 0,
        stuck: 0,
        repeats: trial.most.repeats,
        innocent: isExcused('exception 10') ? undefined : 0,
        overtakers: isExcused('exception 9') ? undefined : trial.most.overtakers,
      };
      const names = Object.keys(most) as (keyof typeof most)[];
      const over = names.filter((name) => figures[name] > (most[name] ?? figures[name]));
      return over.length === 0 ? null : `${over.map((name) => `${name} ${figures[name]}`)} ${JSON.stringify(trial)}`;
    },
  };
}
