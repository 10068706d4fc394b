// Proxy page: pools with server health, routes, and draining servers.

import type { UpstreamJson, UpstreamServerJson } from '../../../admin/api/proxy.ts';
import { call, can } from '../lib/api.ts';
import { count } from '../lib/format.ts';
import { type Fetched, useData } from '../lib/live.ts';
import type { ConfigTree } from '../lib/types.ts';
import { t } from '../lib/words.ts';
import { Badge, Button, Empty, Failed, Panel } from '../ui/parts.tsx';
import { Table, type TableColumn } from '../ui/table.tsx';
import { attempt } from '../ui/toast.tsx';

const EVERY_MS = 2000;

function matchText(match: unknown): string {
  if (typeof match === 'string') return match;
  if (Array.isArray(match)) return match.map(matchText).join(' & ');
  if (typeof match !== 'object' || match === null) return '*';
  const parts = Object.entries(match).map(
    ([key, value]) => `${key} ${typeof value === 'string' ? value : JSON.stringify(value)}`,
  );
  return parts.join(' & ');
}

function Routes({ proxies }: { readonly proxies: NonNullable<ConfigTree['proxy']> }) {
  return (
    <Panel title={t('Routes')}>
      {Object.entries(proxies).map(([name, proxy]) => (
        <div key={name} class="block">
          <h3>
            {name} <code>{proxy.bind}</code>
          </h3>
          <Table
            rows={proxy.routes ?? []}
            columns={[
              { title: t('Clients where'), cell: ({ match }) => <code>{matchText(match)}</code> },
              { title: t('go to'), cell: ({ upstream }) => upstream },
            ]}
          >
            <tr>
              <td class="muted">{t('all other clients')}</td>
              <td>{proxy.default ?? t('refused')}</td>
            </tr>
          </Table>
        </div>
      ))}
    </Panel>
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
    { title: t('State'), cell: ({ state }) => <Badge state={state} /> },
    { title: t('Connections'), look: 'number', cell: ({ connections }) => count(connections) },
    { title: t('Served'), look: 'number', cell: ({ served }) => count(served) },
    { title: t('Failures'), look: 'number', cell: ({ fails }) => count(fails) },
    { title: t('Weight'), look: 'number', cell: ({ weight }) => weight },
    { title: t('Last error'), look: 'muted', cell: (server) => server.last_error ?? '–' },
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

export function ProxyPage() {
  const pools = useData('GET /proxy/upstreams', {}, EVERY_MS);
  const config: Fetched<ConfigTree> = useData('GET /config', {});
  return (
    <>
      <Failed error={pools.error} />
      {pools.value?.length === 0 && <Empty>{t('No upstream pools.')}</Empty>}
      {pools.value?.map((pool) => (
        <Pool key={pool.name} pool={pool} onChanged={pools.reload} />
      ))}
      {config.value?.proxy !== undefined && Object.keys(config.value.proxy).length > 0 && (
        <Routes proxies={config.value.proxy} />
      )}
    </>
  );
}
