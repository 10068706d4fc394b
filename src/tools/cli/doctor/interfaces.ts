// `tidegate doctor`, interfaces: whether Linux lets the answers through that come in on a bridge's bind_interface.
// Sends nothing. Sources: rp_filter in Linux's ip-sysctl documentation; ip-route(8).
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { parseBrokerUrl } from '../../../core/base/net/broker-url.ts';
import { textOrEmpty } from '../../../core/base/system/optional-files.ts';
import type { Config } from '../../../gateway/config/config.ts';
import { askSystem } from '../ask-system.ts';
import { type Finding, Findings } from './finding.ts';

const STRICT = 1;
/** Stands for a server that is given by name: an address for documentation, which only a default route covers. */
const ANYWHERE = '192.0.2.1';

export async function checkInterfaces({ bridges }: Config): Promise<Finding[]> {
  const found = new Findings('interfaces');
  for (const { enable, name, server, tcp } of bridges.mqtt) {
    const url = parseBrokerUrl(server);
    if (!enable || !tcp.bindInterface || isIP(tcp.bindInterface) !== 0 || typeof url === 'string') continue;
    // An alias such as eth0:1 is an address of eth0.
    const [device] = tcp.bindInterface.split(':');
    if (isIP(url.host) === 6 || Math.max(filterOf('all'), filterOf(device)) !== STRICT) continue;
    if (await isRoutedThrough(tcp.bindInterface, device, isIP(url.host) === 4 ? url.host : ANYWHERE)) continue;
    found.warn(
      `bridges.mqtt.${name}: rp_filter = 1 makes Linux drop the answers on ${device}, as the routes prefer another`,
      `sysctl -w net/ipv4/conf/${device}/rp_filter=2, and keep that setting in /etc/sysctl.d`,
    );
  }
  return found.list;
}

function filterOf(device: string): number {
  return Number(textOrEmpty(`/proc/sys/net/ipv4/conf/${device}/rp_filter`));
}

/** Rules for the source address count, as they do for the filter. */
async function isRoutedThrough(label: string, device: string, server: string): Promise<boolean> {
  const own = new Map(Object.entries(networkInterfaces())).get(label) ?? [];
  for (const { address } of own.filter(({ family }) => family === 'IPv4'))
    if ((await askSystem('ip', ['route', 'get', server, 'from', address]))?.includes(` dev ${device} `)) return true;
  return false;
}
