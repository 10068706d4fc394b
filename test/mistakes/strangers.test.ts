// Peers that never get in can neither make a gateway degraded nor flood its log, and their names stay text.
import { expect, test } from 'vitest';
import { HELLO } from '../harness/raw-sp.ts';
import { METER, startedBox, USERS, WITHOUT_CONSOLE } from './box.ts';

test('wrong logins and foreign bytes on every socket leave the gateway healthy, and its log short', async () => {
  const box = await startedBox(USERS);
  const foreign = ['160301020001', Buffer.from('GET /x HTTP/1.0\r\n\r\n').toString('hex'), HELLO.req, '10ffffffff7f'];
  for (let round = 0; round < 30; round++) {
    await box.refusal({ username: `\u202e${'x'.repeat(5000)}`, password: 'secret', clientId: `c${round}` });
    for (const where of [box.port, box.httpPort, `${box.folder}/in.ipc`, `${box.folder}/out.ipc`])
      await Promise.all(foreign.map((hex) => box.raw(where, hex).closed()));
  }
  expect(box.gateway.faults()).toEqual([]);
  expect((await box.http('/readyz')).status).toBe(200);
  const log = await box.ctl('log');
  expect(log).toContain('\\u202exxx');
  expect(log).not.toMatch(/secret|\u202e/);
  expect(log.length).toBeLessThan(16_000);
  // Another mistake is still named at once.
  await box.refusal({ username: METER.username });
  await box.shows('log', /without a password/);
});

test(`${WITHOUT_CONSOLE}, ctl log has the lines from before its first use`, async () => {
  const box = await startedBox(USERS);
  await box.refusal({ ...METER, password: 'wrong' });
  expect(await box.ctl('log')).toMatch(/CON-REFUSED.*bad-password/);
});
