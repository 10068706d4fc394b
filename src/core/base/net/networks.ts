// Matches peer addresses against configured addresses and networks. Pure; resolves no names. Sources: RFC 4632 (prefix
// notation), RFC 4291 2.5.5.2 (IPv4-mapped IPv6).
import { BlockList, isIP } from 'node:net';

export type AddressTest = (address: string) => boolean;

/**
 * Builds a matcher for addresses and networks ("10.0.0.0/8"); returns null if an entry is invalid. IPv4-mapped IPv6
 * addresses match as IPv4, link-local zones are ignored, and an invalid address never matches.
 */
export function networkTest(networks: readonly string[]): AddressTest | null {
  const list = new BlockList();
  for (const text of networks) {
    const [address, bits, more] = text.split('/');
    const version = isIP(address);
    const longest = version === 6 ? 128 : 32;
    const prefix = bits === undefined ? longest : /^\d{1,3}$/.test(bits) ? Number(bits) : -1;
    if (version === 0 || address.includes('%') || more !== undefined || prefix < 0 || prefix > longest) return null;
    list.addSubnet(address, prefix, version === 6 ? 'ipv6' : 'ipv4');
  }
  return (peer) => {
    const zone = peer.indexOf('%');
    const address = zone === -1 ? peer : peer.slice(0, zone);
    const version = isIP(address);
    return version !== 0 && list.check(address, version === 6 ? 'ipv6' : 'ipv4');
  };
}

/** The address range one owner controls: an IPv4 address or an IPv6 /64. */
export function ownerOf(address: string): string {
  const mapped = address.startsWith('::ffff:') ? address.slice(7) : address;
  if (!mapped.includes(':')) return mapped;
  const halves = mapped.split('::');
  const head = halves[0] === '' ? [] : halves[0].split(':');
  const tail = halves.length < 2 || halves[1] === '' ? [] : halves[1].split(':');
  const zeros = halves.length < 2 ? [] : new Array<string>(Math.max(0, 8 - head.length - tail.length)).fill('0');
  return `${[...head, ...zeros, ...tail].slice(0, 4).join(':')}::/64`;
}

/** Whether only this machine can reach the address. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(?:\.\d{1,3}){3}$/.test(host);
}
