// `tidegate ctl upstreams`: the servers behind the proxy, and draining one.
import type { Command } from 'commander';
import { GatewayError } from '../../core/base/errors.ts';
import { type Column, column } from '../../tools/cli/ctl/table.ts';
import { type Adder, say, show, type Work } from '../../tools/cli/ctl/work.ts';
import type { UpstreamServerJson } from './routes/routes.ts';

const UPSTREAM_COLUMNS: readonly Column<UpstreamServerJson & { upstream: string }>[] = [
  column('UPSTREAM', 'upstream'),
  column('SERVER', 'server'),
  column('ADDRESS', 'address'),
  column('FROM', 'from'),
  column('STATE', 'state'),
  column('WEIGHT', 'weight', true),
  column('OPEN', 'connections', true),
  column('SERVED', 'served', true),
  column('FAILS', 'fails', true),
  column('ERROR', 'last_error'),
];

interface UpstreamOptions {
  readonly drain?: string;
  readonly undrain?: string;
}

/** Lists the proxy's pools, one row per server; or drains or undrains a server of `pool`. */
async function upstreams(work: Work, { drain, undrain }: UpstreamOptions, pool: string): Promise<void> {
  const server = drain ?? undrain;
  if (server !== undefined) {
    if (pool === '') throw new GatewayError('CLI-USAGE', 'draining a server requires the name of its pool');
    const body = { server, drain: drain !== undefined };
    await work.call('POST /proxy/upstreams/{name}/drain', { name: pool, body });
    say(work, { upstream: pool, ...body }, drain === undefined ? 'takes clients again\n' : 'drained\n');
    return;
  }
  const { data: pools } = await work.call('GET /proxy/upstreams');
  const wanted = pools.filter(({ name }) => pool === '' || name === pool);
  if (pool !== '' && wanted.length === 0) throw new GatewayError('CLI-FAILED', `there is no upstream named ${pool}`);
  const rows = wanted.flatMap(({ name, servers }) => servers.map((row) => ({ upstream: name, ...row })));
  show(work, rows, UPSTREAM_COLUMNS);
}

export function addUpstreamsCommand(ctl: Command, add: Adder): void {
  add<UpstreamOptions>(ctl, 'upstreams [pool]', 'servers behind the proxy', (work, options, [pool]) =>
    upstreams(work, options, pool),
  )
    .option('--drain <server>', 'stop sending new clients to this server')
    .option('--undrain <server>', 'resume sending clients to this server');
}
