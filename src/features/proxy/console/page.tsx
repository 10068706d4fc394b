// Proxy page: pools with server health, routes, and draining servers.

import { call, can } from '../../../tools/console/lib/api.ts';
import type { FeatureConsole } from '../../../tools/console/lib/feature-console.ts';
import { count } from '../../../tools/console/lib/format.ts';
import { useData } from '../../../tools/console/lib/live.ts';
import { answerText, t } from '../../../tools/console/lib/words.ts';
import { Badge, Button, Empty, Failed, Panel } from '../../../tools/console/ui/parts.tsx';
import { Table, type TableColumn } from '../../../tools/console/ui/table.tsx';
import { attempt } from '../../../tools/console/ui/toast.tsx';
import { Unsettled } from '../../../tools/console/ui/unsettled.tsx';
import type { ProxyStepJson } from '../routes/proxy-routes.ts';
import type { UpstreamJson, UpstreamServerJson } from '../routes/routes.ts';

const EVERY_MS = 2000;

function stepCell({ kind, match, ignore_case: ignoresCase }: ProxyStepJson) {
  if (kind === 'rest') return <span class="muted">{t('all other clients')}</span>;
  return (
    <>
      {kind === 'allow' && `${t('none of')} `}
      {kind === 'topic' && `${t('only the topics')} `}
      <code>{match}</code> {ignoresCase && <span class="mini">{t('ignores case')}</span>}
    </>
  );
}

function sharesText(to: ProxyStepJson['to']): string {
  const left = Number(to.reduce((rest, { percent }) => rest - percent, 100).toFixed(2));
  // Rounded shares may miss 100 by a hundredth each.
  const shares = left > 0.005 * to.length ? [...to, { upstream: t('the rows below'), percent: left }] : to;
  return shares
    .map(({ upstream, percent }) => (upstream ?? t('refused')) + (percent === 100 ? '' : ` (${percent} %)`))
    .join(', ');
}

function targetsCell({ to, passed_on: passedOn = [], split_key: key }: ProxyStepJson) {
  return (
    <>
      {passedOn.map((one) => (
        <div key={one.match}>
          {t('if passed on by')} <code>{one.match}</code>: {sharesText(one.to)}
        </div>
      ))}
      {passedOn.length > 0 && `${t('if no route above matches')}: `}
      {sharesText(to)}
      {key !== undefined && (
        <div class="muted">
          {t('divided by a hash of')} <code>{key}</code>
        </div>
      )}
    </>
  );
}

function Routes() {
  const { value: proxies, error } = useData('GET /proxy/routes', {}, EVERY_MS);
  const columns: TableColumn<ProxyStepJson>[] = [
    { title: t('Clients where'), cell: stepCell },
    { title: t('go to'), cell: targetsCell },
  ];
  if (proxies?.length === 0) return null;
  return (
    <Panel title={t('Routes')}>
      <Failed error={error} />
      {proxies?.map(({ name, enable, bind, steps }) => (
        <div key={name} class="block">
          <h3>
            {name} <code>{bind}</code> {!enable && <Badge state="off" text={t('off')} />}{' '}
            <Unsettled path={['proxy', name]} />
          </h3>
          <Table rows={steps} columns={columns} />
        </div>
      ))}
    </Panel>
  );
}

function stateCell({ state }: UpstreamServerJson) {
  return (
    <>
      <Badge state={state} /> {state === 'draining' && <Badge state="warn" text={t('until the restart')} />}
    </>
  );
}

/** A pool's discovery source and status. */
function Discovery({ pool: { discovery } }: { readonly pool: UpstreamJson }) {
  if (!discovery) return null;
  const { source, servers, error } = discovery;
  return (
    <p class={error === null ? 'muted' : 'warn-text'}>
      {t('{n} servers found by discovery:', { n: servers })} <code>{source}</code>
      {error !== null && ` ${t('The last discovery answer was rejected: {n}', { n: error })}`}
    </p>
  );
}

function serverCell({ server, address, from, backup }: UpstreamServerJson) {
  return (
    <>
      <code>{server}</code>
      {address !== server && <span class="muted"> {address}</span>}
      {from !== 'config' && <span class="mini">{from}</span>}
      {backup && <span class="mini">{t('backup')}</span>}
    </>
  );
}

function Pool({ pool, onChanged }: { readonly pool: UpstreamJson; readonly onChanged: () => void }) {
  const drain = (server: string, on: boolean): void => {
    const done = on ? t('{n} gets no new connections.', { n: server }) : t('{n} is back in its pool.', { n: server });
    void attempt(
      () => call('POST /proxy/upstreams/{name}/drain', { name: pool.name, body: { server, drain: on } }),
      done,
    ).then(onChanged);
  };
  const drainCell = ({ server, state }: UpstreamServerJson) =>
    can('operator') &&
    state !== 'down' && (
      <Button onClick={() => drain(server, state !== 'draining')}>
        {state === 'draining' ? t('Undrain') : t('Drain')}
      </Button>
    );
  const columns: TableColumn<UpstreamServerJson>[] = [
    { title: t('Server'), cell: serverCell },
    { title: t('State'), cell: stateCell },
    { title: t('Connections'), look: 'number', cell: ({ connections }) => count(connections) },
    { title: t('Served'), look: 'number', cell: ({ served }) => count(served) },
    { title: t('Failures'), look: 'number', cell: ({ fails }) => count(fails) },
    { title: t('Weight'), look: 'number', cell: ({ weight }) => weight },
    { title: t('Last error'), look: 'muted', cell: (server) => answerText(server.last_error ?? '–') },
    { title: <span class="hidden">{t('Actions')}</span>, look: 'actions', cell: drainCell },
  ];
  return (
    <Panel
      title={
        <>
          {pool.name} <span class="muted">{pool.balance}</span>
        </>
      }
      tools={
        <span class="muted">
          {pool.health === null ? t('no health checks') : t('health check: {n}', { n: pool.health })}
        </span>
      }
    >
      <Discovery pool={pool} />
      <Table label={pool.name} rows={pool.servers} columns={columns} keyOf={(one) => `${one.server}/${one.address}`} />
    </Panel>
  );
}

function ProxyPage() {
  const pools = useData('GET /proxy/upstreams', {}, EVERY_MS);
  return (
    <>
      <Failed error={pools.error} />
      {pools.value?.length === 0 && <Empty>{t('No upstream pools.')}</Empty>}
      {pools.value?.map((pool) => (
        <Pool key={pool.name} pool={pool} onChanged={pools.reload} />
      ))}
      <Routes />
    </>
  );
}

export const CONSOLE: FeatureConsole = {
  name: 'proxy',
  after: 'events',
  title: () => t('Proxy'),
  page: ProxyPage,
  isUsed: async () =>
    (await Promise.all([call('GET /proxy/upstreams'), call('GET /proxy/routes')])).some(({ data }) => data.length > 0),
};
