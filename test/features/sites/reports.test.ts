// When a site reports and what that costs, and how its readers judge and show what arrives.
import { describe, expect, onTestFinished, test } from 'vitest';
import { siteTopics } from '../../../src/core/mqtt/site-topics.ts';
import type { SiteReport, SiteRow } from '../../../src/features/sites/report.ts';
import { SiteReporter } from '../../../src/features/sites/reporter.ts';
import { SiteRoster } from '../../../src/features/sites/roster.ts';
import { FakeClock } from '../../harness/clock.ts';
import { Mosquitto, programPath } from '../../harness/mosquitto.ts';
import { benchLimit } from '../../harness/timing.ts';
import { Fleet, PATIENT, reportOf } from './fleet.ts';

const DAY_MINUTES = 1440;
const BASE = reportOf();
const faults = (count: number) =>
  Array.from({ length: count }, (_, i) => ({ part: `p${i}`, problem: '坏'.repeat(900) }));

/** Runs a day by minutes. Returns the minutes of the reports, their bytes with headers, and the states of the site. */
function day(report: (minute: number) => Partial<SiteReport>, flaps = false) {
  const clock = new FakeClock();
  const roster = new SiteRoster('p', clock);
  const seen = { minutes: [] as number[], bytes: 0, states: new Set<string>() };
  let minute = 0;
  const reporter = new SiteReporter(clock, siteTopics('p', 'a'), () => ({ ...BASE, ...report(minute) }));
  const send = (topic: string, payload: Uint8Array): void => {
    if (topic.endsWith('report')) seen.minutes.push(minute);
    seen.bytes += topic.length + payload.length + 70;
    roster.take(topic, payload, true);
  };
  for (; minute < DAY_MINUTES; minute++) {
    if (flaps) reporter.reconnected();
    reporter.sendIfDue({ isOpen: true, maxPacketBytes: Number.POSITIVE_INFINITY, send });
    seen.states.add(roster.row('a').state);
    clock.advance(60_000);
  }
  return seen;
}

describe('reports', () => {
  test('come every half hour, and at once when a state changes', () => {
    const { minutes } = day((minute) => ({ queued: minute, degraded: faults(minute >= 70 && minute < 75 ? 1 : 0) }));
    expect(minutes.slice(0, 6)).toEqual([0, 30, 60, 70, 75, 105]);
  });

  test.each<[string, Parameters<typeof day>[0], boolean]>([
    ['at rest', () => ({}), false],
    ['on a flapping line', () => ({}), true],
    ['with a flapping state', (minute) => ({ degraded: faults(minute % 2) }), false],
    ['with many long faults', (minute) => ({ degraded: faults(20 + (minute < 600 ? minute % 2 : 0)) }), false],
  ])('stay under 100 KB a day %s, and the site never looks silent', (_, report, flaps) => {
    const { bytes, states } = day(report, flaps);
    expect(bytes).toBeLessThan(100_000);
    expect(states).not.toContain('silent');
  });

  test('of a site whose clock says 1970 are judged by the clock of the reader', () => {
    const clock = new FakeClock();
    const roster = new SiteRoster('p', clock);
    const certificates = [{ key: 'k', valid_to: clock.now() + 3 * 86_400_000, days_left: 19_000 }];
    roster.take('p/a/report', Buffer.from(JSON.stringify(reportOf({ time: 5, certificates }))), false);
    expect(roster.row('a')).toMatchObject({ state: 'warning', certificate_days: 3, report_age_ms: null });
    clock.advance(7 * 3_600_000);
    expect(roster.row('a').state).toBe('silent');
  });
});

describe('the list', () => {
  for (const broker of ['a gateway', 'mosquitto']) {
    test.skipIf(broker === 'mosquitto' && programPath(broker) === null)(
      `has 300 sites at ${broker}, worst first, and their texts stay text`,
      async () => {
        const fleet = await Fleet.start();
        const mosquitto = broker === 'mosquitto' ? await Mosquitto.start(['allow_anonymous true']) : null;
        onTestFinished(() => mosquitto?.stop());
        const url = mosquitto === null ? fleet.url : `mqtt://127.0.0.1:${mosquitto.port}`;
        const odd = '\x1b[2J\u009b\u202e\n';
        await fleet.simulate(
          {
            ...Object.fromEntries(Array.from({ length: 296 }, (_, i) => [`box-${i}`, BASE])),
            warned: reportOf({ dead_letters: 1 }),
            sick: reportOf({ version: odd, config_digest: odd, degraded: [{ part: odd, problem: odd }] }),
            unreadable: { ...BASE, queued: 'many' },
            'no name': BASE,
            off: BASE,
          },
          url,
        );
        const startMs = performance.now();
        const { text } = await fleet.run(`sites --broker ${url}`);
        benchLimit(performance.now() - startMs, 2000);
        expect(text.split('\n').slice(301)).toEqual([
          '300 sites, 1 offline, 1 silent, 1 degraded, 1 warning, 296 ok',
          '',
        ]);
        const json = (await fleet.run(`sites --broker ${url} --json --except box-*`)).text;
        expect(JSON.parse(json).map(({ name }: SiteRow) => name)).toEqual(['off', 'unreadable', 'sick', 'warned']);
        expect(text + json).toMatch(/^[ -~\n]+$/);
      },
    );
  }

  test('counts no attempt as dropped whose message is kept', async () => {
    const fleet = await Fleet.start();
    const { drops } = (await fleet.site('a')).gateway.metrics;
    drops.report('denied', 'lost', 'client:c', '', 20);
    drops.report('denied', 'result', 'nng:work', '');
    drops.markKept('denied');
    fleet.hub.gateway.broker.kick('a', false);
    const dropped = async () => (await fleet.hub.call('GET', '/sites')).data[0].report?.dropped;
    await expect.poll(dropped, PATIENT).toBeGreaterThan(0);
    expect(await dropped()).toBe(20);
  });

  test('and the metrics follow a site until it is forgotten', async () => {
    const fleet = await Fleet.start('sites.max_sites = 2');
    const up = (site: string) => fleet.hub.gateway.metrics.value('tidegate_site_up', { site });
    const [a] = [await fleet.site('a'), await fleet.site('b'), await fleet.site('c')];
    await expect.poll(() => ['a', 'b', 'c'].map(up), PATIENT).toEqual([1, 1, undefined]);
    const rows: SiteRow[] = (await fleet.hub.call('GET', '/sites')).data;
    expect(rows[0].report?.config_digest).toBe(rows[1].report?.config_digest);
    await a.stop();
    await expect.poll(() => up('a'), PATIENT).toBe(0);
    expect(await fleet.run('sites forget a')).toEqual({ code: 0, text: 'forgotten\n' });
    expect(up('a')).toBeUndefined();
  });
});
