// What only the machine at hand can tell about a configuration, for `tidegate check` and `tidegate doctor`. Findings
// are warnings, because the gateway may run on another machine.
import { isIP } from 'node:net';
import type { Config } from '../../config/config.ts';
import type { Problem } from '../../config/problem.ts';
import { deviceSockets } from '../../outbound/device.ts';
import { bridgeRights } from '../bridge-rights.ts';
import { missingPackages } from './packages.ts';

export async function installationWarnings(config: Config): Promise<Problem[]> {
  return [...missingPackages(config), ...(await unboundInterfaces(config)), ...(await bridgeRights(config))];
}

/** Bridges that name an interface to which this process cannot bind them. */
async function unboundInterfaces({ bridges }: Config): Promise<Problem[]> {
  const named = bridges.mqtt.filter(({ enable, tcp }) => enable && isIP(tcp.bindInterface ?? '::') === 0);
  const why = named.length === 0 ? null : await deviceSockets();
  if (typeof why !== 'string') return [];
  return named.map(({ name, source, tcp: { bindInterface: device } }) => ({
    at: source,
    key: `bridges.mqtt.${name}.tcp.bind_interface`,
    message:
      `${why}. The routes decide instead, so add a rule for the address of ${device}: ` +
      `ip rule add from ADDRESS table 100; ip route add default via ROUTER dev ${device} table 100`,
  }));
}
