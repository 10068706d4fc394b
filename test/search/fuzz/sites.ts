// Fuzz target: what a desk or a hub reads from sites. Invariants: nothing throws, a reply survives a round trip, and
// each listed site fits the schema of the REST API.
import assert from 'node:assert/strict';
import * as v from 'valibot';
import { decodeReply, encodeReply } from '../../../src/features/sites/protocol.ts';
import { SITE_ROW } from '../../../src/features/sites/report.ts';
import { SiteRoster } from '../../../src/features/sites/roster.ts';
import { FakeClock } from '../../harness/clock.ts';
import type { ByteTarget } from '../../harness/fuzz.ts';

const REPORT = `{"version":"1","time":1780000000000,"uptime_ms":1,"config_digest":"d","confirm_in_ms":null,"bridge":"b",
"degraded":[{"part":"p","problem":"q"}],"dropped":0,"queued":1,"oldest_age_ms":70000,"dead_letters":1,"queues":[],
"disk":null,"certificates":[{"key":"k","valid_to":1790000000000,"days_left":1}],"omitted":0}`;

export const target: ByteTarget = {
  seeds: () => [
    Buffer.from(REPORT),
    encodeReply({ exchange: 'e'.repeat(22), ticket: '1.t', sent: 1, last: true, part: Buffer.from(REPORT) }),
  ],
  read(bytes) {
    const reply = decodeReply(Buffer.from(bytes));
    if (reply !== null) assert.deepEqual(decodeReply(encodeReply(reply)), reply);
    const roster = new SiteRoster('p', new FakeClock());
    for (const leaf of ['report', 'online']) roster.take(`p/a/${leaf}`, bytes, false);
    v.parse(SITE_ROW, roster.row('a'));
  },
};
