// With a nanomq.conf, peers see what they see of NanoMQ, or verdicts.ts has the difference and `check` announces it.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { systemClock } from '../../../../src/core/base/clock.ts';
import { nullLog } from '../../../../src/core/base/log/log.ts';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { createGateway } from '../../../../src/gateway/gateway.ts';
import { hasOpenssl } from '../../../harness/certificates.ts';
import { FACTS_FILE, SCENES, type Sights, TAKES } from './scenes.ts';
import { issueCertificates, Stage } from './stage.ts';
import { NOT_COMPARED, VERDICTS } from './verdicts.ts';

const FACTS: Record<string, Sights> = JSON.parse(readFileSync(FACTS_FILE, 'utf8'));
const certificates = hasOpenssl() ? issueCertificates() : null;
afterAll(() => certificates?.remove());

test.skipIf(certificates === null).each(TAKES)('$name (needs openssl)', async ({ name, scene, value }) => {
  // No scene waits for something that this gateway does not send.
  const stage = new Stage(certificates?.files ?? {}, { patienceMs: 60_000, settleMs: 0 });
  onTestFinished(() => stage.close());
  await stage.open(scene.conf(value));
  const load = () => loadConfig({ file: stage.file, env: {}, cwd: stage.folder });
  const loaded = load();
  const gateway = createGateway(loaded, { log: nullLog, clock: systemClock, load, relog: () => {} });
  onTestFinished(() => gateway.stop(0));
  await gateway.start();
  const seen: Sights = JSON.parse(JSON.stringify(await scene.look(stage, value)));
  const wanted = { ...FACTS[name] };
  const announced = loaded.warnings.flatMap(({ key, message }) => (message.includes('NanoMQ') ? key : []));
  for (const aspect of Object.keys({ ...wanted, ...seen })) {
    const verdict = VERDICTS.find(({ about }) => about.test(`${name}: ${aspect}`));
    if (verdict === undefined || isDeepStrictEqual(verdict.here, wanted[aspect])) continue;
    wanted[aspect] = verdict.here;
    if (verdict.warning) expect(announced).toContainEqual(expect.stringMatching(verdict.warning));
  }
  expect(seen).toEqual(wanted);
});

test('every key that the manual calls carried has a scene, or a reason why not', () => {
  const page = readFileSync(path.join(import.meta.dirname, '../../../../docs/reference/from-nanomq.md'), 'utf8');
  const carried = (page.match(/^\| `\S+` \| carried |^These keys are carried: .*/gm) ?? []).flatMap((line) =>
    [...line.matchAll(/`(\S+)`/g)].map(([, key]) => key),
  );
  const hasScene = (key: string): boolean =>
    SCENES.some(({ keys }) => keys.some((one) => `${key}.`.startsWith(`${one}.`)));
  expect(carried.length).toBeGreaterThan(50);
  expect(carried.filter((key) => !hasScene(key) && !NOT_COMPARED.some(([pattern]) => pattern.test(key)))).toEqual([]);
});
