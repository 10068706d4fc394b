import { couldKnow, type Realm } from '../../../core/auth/realm.ts';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { LogFile } from '../../../core/base/log/log-file.ts';
import { brief } from '../../../core/base/text/brief.ts';
import { phrase } from '../../../core/base/text/phrases.ts';
import { snakeKeys } from '../../../core/base/text/snake-keys.ts';
import type { PartWiring } from '../../../gateway/feature-parts.ts';
import type { Part, Prepared, Transition } from '../../../gateway/lifecycle.ts';
import type { JsonObject } from '../../../tools/admin/admin.ts';
import type { UpstreamTest } from '../connect/verdict.ts';
import type { ProxyConfig, UpstreamConfig } from '../keys/config.ts';
import { Proxies } from '../proxies.ts';
import { LOCAL } from '../proxy.ts';
import { deadEnds } from './dead-ends.ts';
import { proxyTransports } from './transports.ts';

const NAME_CHARACTERS = 100;

export class ProxiesPart implements Part {
  readonly name = 'proxy';
  private proxies: Proxies | null = null;
  private readonly parts: PartWiring;
  /** The proxies that were left closed for want of an address. */
  private waiting = '';

  constructor(parts: PartWiring) {
    this.parts = parts;
    parts.offers.proxy = {
      upstreams: () => snakeKeys(this.proxies?.upstreams() ?? []) as JsonObject[],
      drain: (upstream, name, on) =>
        this.proxies?.drain(upstream, name, on) ? { ok: true } : { ok: false, why: 'missing' },
    };
  }

  async prepare({ before, next: { config }, changes, reread, dryRun, effects }: Transition): Promise<Prepared> {
    const enabled = config.proxy.filter((proxy) => proxy.enable);
    if (this.proxies === null && enabled.length === 0) return {};
    // A change that rereads the files also reopens the access logs.
    const isSame = !reread && before?.config.proxy === config.proxy;
    if (!isSame && !dryRun) tryAccessLogs(config.proxy);
    const proxies = this.proxies ?? this.make();
    for (const proxy of enabled.filter(({ name }) =>
      changes.some((one) => one.part === 'proxy' && one.name === name),
    )) {
      const refused = proxies.refusedBy(
        proxy,
        upstreamTest(config.upstreams, effects.realmAfter?.(`proxy.${proxy.name}`)),
      );
      if (refused.length === 0) continue;
      const client = JSON.stringify(brief(refused[0], NAME_CHARACTERS));
      effects.warnings.push(phrase('proxyRefuses', { name: proxy.name, n: refused.length, client }));
    }
    if (before !== null && changes.some(({ part }) => part === 'proxy' || part === 'upstreams'))
      effects.warnings.push(...deadEnds(proxies, before.config, config));
    return {
      commit: async () => {
        const waits = ({ name }: { readonly name: string }): boolean => this.parts.addresses.waits(`proxy.${name}`);
        const waiting = JSON.stringify(enabled.filter(waits).map(({ name }) => name));
        if (isSame && waiting === this.waiting) return;
        this.waiting = waiting;
        this.proxies = proxies;
        this.parts.offers.proxied = proxies;
        const failed = await proxies.apply({
          upstreams: config.upstreams,
          proxies: config.proxy.filter((one) => !waits(one)),
        });
        if (failed.length > 0) throw new GatewayError('TRANSPORT-BIND', `proxy.${failed[0]}`);
      },
    };
  }

  async stop(deadlineMs: number): Promise<void> {
    await this.proxies?.stop(deadlineMs);
    this.proxies = null;
    this.parts.offers.proxied = undefined;
  }

  /** Without a proxy or pool yet. */
  private make(): Proxies {
    const { clock, log, metrics, addresses, tlsPeers, broker, access } = this.parts;
    const transports = proxyTransports();
    const { ports } = addresses;
    return new Proxies({
      clock,
      log,
      metrics,
      transports: { ...transports, listen: (at, options) => transports.listen(at, { ...options, ports, tlsPeers }) },
      local: (connection, proxy, connectTimeoutMs) => {
        if (this.parts.cluster?.role === 'standby') return connection.destroy();
        const name = `proxy.${proxy}`;
        const control = access();
        broker().accept(connection, { name, connectTimeoutMs, access: () => control.access(name) });
      },
      env: process.env,
    });
  }
}

/** @param realm the logins of the built-in broker */
function upstreamTest(upstreams: readonly UpstreamConfig[], realm: Realm | undefined): UpstreamTest {
  const closed = upstreams.filter(({ servers, discover }) => discover === null && servers.every(({ down }) => down));
  return (upstream, username) =>
    upstream === LOCAL
      ? realm === undefined || couldKnow(realm, username)
      : closed.every(({ name }) => name !== upstream);
}

/** Throws CFG-INVALID for an access log that cannot be opened. */
function tryAccessLogs(proxies: readonly ProxyConfig[]): void {
  for (const { enable, accessLog } of proxies) {
    if (!enable || accessLog === null) continue;
    const log = new LogFile(accessLog.file, accessLog.rotation, () => {});
    try {
      log.open();
    } catch (error) {
      throw new GatewayError('CFG-INVALID', `access_log ${accessLog.file}: ${errorText(error)}`, error);
    }
    log.close();
  }
}
