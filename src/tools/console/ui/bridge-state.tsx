// The state of a bridge, together with the faults that the gateway reports for it, such as a crash loop of its workers.
import { isSoundState } from '../../../core/base/bridge-state.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import { node } from '../lib/node.ts';
import { useStore } from '../lib/store.ts';
import { pathOf, shownState } from '../lib/tracks.ts';
import type { BridgeActivity } from '../lib/types.ts';
import { answerText, t } from '../lib/words.ts';
import { Badge } from './parts.tsx';

interface BridgeProps {
  readonly bridge: BridgeActivity;
}

/** The faults that neither its state nor its last error shows. */
function useFaults(bridge: BridgeActivity): string[] {
  const own = (useStore(node)?.degraded ?? []).filter(({ part }) => part === pathOf(bridge).join('.'));
  const isShown = (problem: string): boolean =>
    problem === PHRASES.stalled || (bridge.last_error !== null && problem.includes(bridge.last_error));
  return bridge.enable ? own.map(({ problem }) => problem).filter((problem) => !isShown(problem)) : [];
}

export function BridgeBadge({ bridge }: BridgeProps) {
  const hasFaults = useFaults(bridge).length > 0;
  const state = shownState(bridge);
  const seemsWell = state === bridge.state && isSoundState(bridge.state);
  return hasFaults && seemsWell ? <Badge state="bad" text={t('degraded')} /> : <Badge state={state} />;
}

export function BridgeFaults({ bridge }: BridgeProps) {
  return (
    <>
      {useFaults(bridge).map((problem) => (
        <p key={problem} class="failed">
          {answerText(problem)}
        </p>
      ))}
    </>
  );
}
