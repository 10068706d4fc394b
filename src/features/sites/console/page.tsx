// Sites page: the gateways that report to this one, worst first, and the last report of the chosen one.
import { useState } from 'preact/hooks';
import { call } from '../../../tools/console/lib/api.ts';
import type { FeatureConsole } from '../../../tools/console/lib/feature-console.ts';
import { bytes, count, date, duration, short } from '../../../tools/console/lib/format.ts';
import { useLoaded } from '../../../tools/console/lib/live.ts';
import { answerText, t } from '../../../tools/console/lib/words.ts';
import { Badge, Dialog, Empty, Facts, Failed, Panel, SearchBox } from '../../../tools/console/ui/parts.tsx';
import { Table, type TableColumn } from '../../../tools/console/ui/table.tsx';
import type { SiteReport, SiteRow } from '../report.ts';

const EVERY_MS = 5000;
const ROWS = 500;
const TONES: Readonly<Record<string, string>> = {
  offline: 'bad',
  silent: 'bad',
  degraded: 'bad',
  warning: 'warn',
  ok: 'good',
};

function stateText(state: string): string {
  const texts: Readonly<Record<string, string>> = {
    offline: t('offline'),
    silent: t('silent'),
    degraded: t('degraded'),
    warning: t('warning'),
    ok: t('ok'),
  };
  return texts[state];
}

function problemsOf({ report, warnings }: SiteRow): string[] {
  const texts = {
    duplicate: t('Another gateway uses this name'),
    unconfirmed: t('A change is not confirmed yet'),
    certificate: t('A certificate needs renewal'),
    'dead-letters': t('There are dead letters'),
    backlog: t('Messages are backing up'),
    wear: t('The store wears out flash memory'),
  };
  const faults = (report?.degraded ?? []).map(({ part, problem }) => `${part}: ${answerText(problem)}`);
  const conflicts = (report?.lock_conflicts ?? []).map(({ key, message }) => `${key}: ${answerText(message)}`);
  // The reason of a paused queue is among the faults.
  const failures = (report?.queues ?? []).flatMap(({ name, last_failure: reason }) =>
    reason === undefined || faults.some((fault) => fault.includes(reason)) ? [] : `${name}: ${reason}`,
  );
  return [...faults, ...failures, ...conflicts, ...warnings.map((warning) => texts[warning])];
}

function known(value: number | null | undefined, format: (value: number) => string): string {
  return value === null || value === undefined ? '–' : format(value);
}

function siteColumns(choose: (name: string) => void): TableColumn<SiteRow>[] {
  const link = ({ name }: SiteRow) => (
    <button type="button" class="link" onClick={() => choose(name)}>
      <code>{short(name, 40)}</code>
    </button>
  );
  return [
    { title: t('Name'), cell: link },
    { title: t('State'), cell: ({ state }) => <Badge state={TONES[state]} text={stateText(state)} /> },
    { title: t('Problems'), look: 'site-problems', cell: (row) => short(problemsOf(row).join('; '), 80) || '–' },
    { title: t('Queued'), look: 'number', cell: ({ report }) => known(report?.queued, count) },
    { title: t('Dropped'), look: 'number', cell: ({ report }) => known(report?.dropped, count) },
    { title: t('Free disk'), look: 'number', cell: ({ report }) => known(report?.disk?.free_bytes, bytes) },
    { title: t('Cert. days'), look: 'number', cell: (row) => known(row.certificate_days, String) },
    { title: t('Version'), look: 'muted', cell: ({ report }) => short(report?.version ?? '–', 10) },
    { title: t('Configuration'), cell: ({ report }) => <code>{report?.config_digest.slice(0, 8) ?? '–'}</code> },
    { title: t('Report age'), look: 'number', cell: (row) => known(row.report_age_ms, duration) },
  ];
}

function ReportDetails({ report }: { readonly report: SiteReport }) {
  const { disk } = report;
  return (
    <>
      <Facts
        rows={[
          [t('Version'), short(report.version)],
          [t('Configuration'), short(report.config_digest)],
          [t("Time of the report, by the site's clock"), date(report.time)],
          [t('Uptime'), duration(report.uptime_ms)],
          [t('Store'), known(disk?.store_bytes, bytes)],
          [t('Free disk'), known(disk?.free_bytes, bytes)],
          [t('Written per day'), known(disk?.written_bytes_per_day, bytes)],
        ]}
      />
      <Table
        label={t('Queues')}
        rows={report.queues}
        columns={[
          { title: t('Queue'), cell: ({ name }) => <code>{short(name)}</code> },
          { title: t('Queued'), look: 'number', cell: (queue) => count(queue.messages) },
          { title: t('Oldest'), look: 'number', cell: (queue) => known(queue.oldest_age_ms || null, duration) },
          { title: t('Dropped'), look: 'number', cell: (queue) => count(queue.dropped) },
          { title: t('Dead letters'), look: 'number', cell: (queue) => count(queue.dead_letters) },
        ]}
      />
      <Table
        label={t('Certificates')}
        rows={report.certificates}
        columns={[
          { title: t('Certificate'), cell: ({ key }) => <code>{short(key)}</code> },
          { title: t('Days left'), look: 'number', cell: (one) => one.days_left },
        ]}
      />
      {report.omitted > 0 && <p class="note">{t('{n} more entries did not fit the report.', { n: report.omitted })}</p>}
    </>
  );
}

function SitesPage() {
  const [search, setSearch] = useState('');
  const [chosen, choose] = useState('');
  const { value, error } = useLoaded(() => call('GET /sites', { search, limit: ROWS }), search, EVERY_MS);
  const site = value?.data.find(({ name }) => name === chosen);
  const more = (value?.meta.count ?? 0) - ROWS;
  const states = Object.entries(value?.states ?? {}).filter(([, sites]) => sites > 0);
  return (
    <>
      <div class="bar">
        {states.map(([state, sites]) => (
          <Badge key={state} state={TONES[state]} text={`${count(sites)} ${stateText(state)}`} />
        ))}
      </div>
      <Panel title={t('Sites, worst first')} tools={<SearchBox label={t('Name')} value={search} onValue={setSearch} />}>
        <Failed error={error} />
        <Table
          label={t('Sites')}
          look="list"
          rows={value?.data}
          columns={siteColumns(choose)}
          keyOf={({ name }) => name}
          empty={search === '' ? t('No site has reported yet.') : t('No name matches.')}
        />
        {more > 0 && <p class="note">{t('{n} more: search to find them.', { n: count(more) })}</p>}
      </Panel>
      {site !== undefined && (
        <Dialog title={site.name} onClose={() => choose('')}>
          <div class="dialog-body site-report">
            <p>
              <Badge state={TONES[site.state]} text={stateText(site.state)} />
            </p>
            {problemsOf(site).map((problem, index) => (
              <p key={index} class="warn-text">
                {problem}
              </p>
            ))}
            {site.report === null ? (
              <Empty>{t('There is no readable report.')}</Empty>
            ) : (
              <ReportDetails report={site.report} />
            )}
          </div>
        </Dialog>
      )}
    </>
  );
}

export const CONSOLE: FeatureConsole = {
  name: 'sites',
  after: 'overview',
  title: () => t('Sites'),
  page: SitesPage,
  isUsed: async () => (await call('GET /sites', { limit: 1 })).enabled,
};
