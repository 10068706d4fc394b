// A DNS query that returns the TTLs that Node's resolver hides. Uses UDP, then TCP if the response is truncated. Called
// by gateway/transports.ts for proxy discovery. The dns-packet package does the encoding. A response is accepted only
// from the queried server, with a matching id and question. Sources: RFC 1035 section 4.2, RFC 7766.
import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { getServers } from 'node:dns';
import { connect, isIP } from 'node:net';
import dnsPacket, { type Answer, type DecodedPacket } from 'dns-packet';
import { errorText, GatewayError, orNull } from '../../../core/base/errors.ts';
import { parseHostPort } from '../../../core/transport/address.ts';
import type { DnsQuery, DnsRecord } from '../../../core/transport/transport.ts';

const DNS_PORT = 53;
const MAX_TCP_BYTES = 65_535;

/** Records of this type for `name`; the server follows aliases. Rejects with TRANSPORT-DIAL and the reason. */
export async function queryDns(
  name: string,
  type: DnsRecord['type'],
  { server, timeoutMs, signal }: DnsQuery,
): Promise<DnsRecord[]> {
  const servers = server === null ? getServers() : [server];
  let error: unknown = new GatewayError('TRANSPORT-DIAL', 'no name server is configured');
  for (const one of servers) {
    // AbortSignal.any() would not keep an AbortSignal.timeout() from being garbage-collected.
    const limit = new AbortController();
    const timer = setTimeout(() => limit.abort(), timeoutMs);
    try {
      return recordsOf(await ask(one, name, type, AbortSignal.any([signal, limit.signal])), name, type);
    } catch (reason) {
      error = reason;
      if (signal.aborted) break;
    } finally {
      clearTimeout(timer);
    }
  }
  throw error;
}

function recordsOf(packet: DecodedPacket, name: string, type: DnsRecord['type']): DnsRecord[] {
  const rcode = (packet as { rcode?: string }).rcode ?? 'NOERROR';
  const found = (packet.answers ?? []).flatMap((answer) => foundOf(answer, type));
  if (rcode !== 'NOERROR') throw new GatewayError('TRANSPORT-DIAL', `${name}: ${rcode}`);
  if (found.length === 0)
    throw new GatewayError('TRANSPORT-DIAL', `${name} has no ${type} records`, { code: 'ENODATA' });
  return found;
}

function foundOf(answer: Answer, type: DnsRecord['type']): DnsRecord[] {
  if (answer.type !== type) return [];
  const ttl = answer.ttl ?? 0;
  if (answer.type === 'A' || answer.type === 'AAAA')
    return isIP(answer.data) === 0 ? [] : [{ type: answer.type, ttl, address: answer.data }];
  if (answer.type !== 'SRV') return [];
  const { priority = 0, weight = 0, port, target } = answer.data;
  return [{ type: 'SRV', ttl, priority, weight, port, target }];
}

async function ask(server: string, name: string, type: DnsRecord['type'], signal: AbortSignal): Promise<DecodedPacket> {
  const { host, port } = whereIs(server);
  const id = randomInt(65_536);
  const question = { id, type: 'query' as const, flags: dnsPacket.RECURSION_DESIRED, questions: [{ type, name }] };
  const fits = (packet: DecodedPacket): boolean =>
    packet.id === id &&
    packet.type === 'response' &&
    packet.questions?.[0]?.type === type &&
    packet.questions[0].name.toLowerCase() === name.replace(/\.$/, '').toLowerCase();
  const answer = await overUdp(host, port, dnsPacket.encode(question), fits, signal);
  return answer.flag_tc ? overTcp(host, port, dnsPacket.streamEncode(question), fits, signal) : answer;
}

/** getServers() gives addresses, with a port only where it is not 53. */
function whereIs(server: string): { host: string; port: number } {
  if (isIP(server) !== 0) return { host: server, port: DNS_PORT };
  return parseHostPort(server) ?? { host: server, port: DNS_PORT };
}

type Fits = (packet: DecodedPacket) => boolean;

const TIMED_OUT = 'no answer in time';

/** Returns the function that closes the socket of a query and settles its promise. `signal` calls it on abort. */
function ending(
  host: string,
  signal: AbortSignal,
  close: () => void,
  { resolve, reject }: { resolve(packet: DecodedPacket): void; reject(error: Error): void },
) {
  const end = (error: unknown, packet?: DecodedPacket): void => {
    signal.removeEventListener('abort', onAbort);
    close();
    if (packet === undefined)
      reject(new GatewayError('TRANSPORT-DIAL', `name server ${host}: ${errorText(error)}`, error));
    else resolve(packet);
  };
  const onAbort = (): void => end(new Error(TIMED_OUT));
  signal.addEventListener('abort', onAbort);
  return end;
}

function overUdp(host: string, port: number, bytes: Buffer, fits: Fits, signal: AbortSignal): Promise<DecodedPacket> {
  return new Promise((resolve, reject) => {
    const socket = createSocket(isIP(host) === 6 ? 'udp6' : 'udp4');
    const end = ending(host, signal, () => socket.close(), { resolve, reject });
    if (signal.aborted) return end(new Error(TIMED_OUT));
    socket.once('error', end);
    socket.on('message', (message) => {
      const packet = decoded(message);
      if (packet !== null && fits(packet)) end(null, packet);
    });
    // A connected socket ignores datagrams from other addresses.
    socket.connect(port, host, (error?: Error) => (error ? end(error) : socket.send(bytes)));
  });
}

/** Returns null if this is not a DNS message: a stray datagram must not fail the query. */
function decoded(message: Buffer): DecodedPacket | null {
  return orNull(() => dnsPacket.decode(message));
}

function overTcp(host: string, port: number, bytes: Buffer, fits: Fits, signal: AbortSignal): Promise<DecodedPacket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port });
    let received: Buffer = Buffer.alloc(0);
    const end = ending(host, signal, () => socket.destroy(), { resolve, reject });
    socket.once('error', end);
    socket.once('close', () => end(new Error('the connection ended before the answer')));
    socket.once('connect', () => socket.write(bytes));
    socket.on('data', (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      if (received.length < 2 || received.length < 2 + received.readUInt16BE(0)) {
        if (received.length > MAX_TCP_BYTES + 2) end(new Error('the response is too long'));
        return;
      }
      const packet = decoded(received.subarray(2, 2 + received.readUInt16BE(0)));
      if (packet !== null && fits(packet)) end(null, packet);
      else end(new Error('the response does not match the query'));
    });
  });
}
