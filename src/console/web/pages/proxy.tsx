// Proxy page: pools with server health, routes, and draining servers.

import type { UpstreamJson } from '../../../admin/api/proxy.ts';
import { call, can } from '../lib/api.ts';
import { count } from '../lib/format.ts';
import { type Fetched, useData } from '../lib/live.ts';
import { t } from '../lib/words.ts';
import { Badge, Button, Empty, Failed, Panel } from '../ui/parts.tsx';
import { numeric, ScrollTable, Table } from '../ui/table.tsx';
import { attempt } from '../ui/toast.tsx';

const EVERY_MS = 2000;

interface Proxy {
  readonly bind?: string;
  readonly default?: string | null;
  readonly routes?: readonly { readonly match?: unknown; readonly upstream?: string }[];
}

function matchText(match: unknown): string {
  if (typeof match === 'string') return match;
  if (Array.isArray(match)) return match.map(matchText).join(' & ');
  if (typeof match !== 'object' || match === null) return '*';
  const parts = Object.entries(match).map(
    ([key, value]) => `${key} ${typeof value === 'string' ? value : JSON.stringify(value)}`,
  );
  return parts.join(' & ');
}

function Routes({ proxies }: { readonly proxies: Readonly<Record<string, Proxy>> }) {
  return (
    <Panel title={t('Routes')}>
      {Object.entries(proxies).map(([name, proxy]) => (
        <div key={name} class="block">
          <h3>
            {name} <code>{proxy.bind}</code>
          </h3>
          <Table heads={[t('Clients where'), t('go to')]}>
            {(proxy.routes ?? []).map((route, i) => (
              <tr key={i}>
                <td>
                  <code>{matchText(route.match)}</code>
                </td>
                <td>{route.upstream}</td>
              </tr>
            ))}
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

function ServerRow({
  server,
  drain,
}: {
  readonly server: UpstreamJson['servers'][number];
  readonly drain: (server: string, on: boolean) => void;
}) {
  return (
    <tr>
      <td>
        <code>{server.server}</code>
        {server.address !== server.server && <span class="muted"> {server.address}</span>}
        {server.from !== 'config' && <span class="mini">{server.from}</span>}
        {server.backup && <span class="mini">{t('backup')}</span>}
      </td>
      <td>
        <Badge state={server.state} />
      </td>
      <td class="number">{count(server.connections)}</td>
      <td class="number">{count(server.served)}</td>
      <td class="number">{count(server.fails)}</td>
      <td class="number">{server.weight}</td>
      <td class="muted">{server.last_error ?? '–'}</td>
      <td class="actions">
        {can('operator') && server.state !== 'down' && (
          <Button onClick={() => drain(server.server, server.state !== 'draining')}>
            {server.state === 'draining' ? t('Undrain') : t('Drain')}
          </Button>
        )}
      </td>
    </tr>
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
      <ScrollTable
        label={pool.name}
        heads={[
          t('Server'),
          t('State'),
          numeric(t('Connections')),
          numeric(t('Served')),
          numeric(t('Failures')),
          numeric(t('Weight')),
          t('Last error'),
          { title: <span class="hidden">{t('Actions')}</span>, look: 'actions' },
        ]}
      >
        {pool.servers.map((server) => (
          <ServerRow key={`${server.server}/${server.address}`} server={server} drain={drain} />
        ))}
      </ScrollTable>
    </Panel>
  );
}

export function ProxyPage() {
  const pools = useData('GET /proxy/upstreams', {}, EVERY_MS);
  const config: Fetched<{ proxy?: Readonly<Record<string, Proxy>> }> = useData('GET /config', {});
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
