// The interop matrix: bridges of a whole gateway against nngcat, nanocat, the nanomsg package and our own sockets, over
// every transport, listening and dialing, 10,000 messages per cell. `npx tsx test/interop/run.ts [--only TEXT] [--count
// N] [--write]`; --write writes docs/reference/interop.md. Exit code 1 if a supported cell fails.
import { spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import type { NngBridgeOptions } from '../../src/core/bridge/bridge.ts';
import type { LocalClient } from '../../src/core/broker/broker.ts';
import { COMMON, NO_LIMITS } from '../harness/bridges.ts';
import { Authority, clientTls, serverTls } from '../harness/certificates.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { freePort } from '../harness/port.ts';
import { poll } from '../harness/wait.ts';
import { type Mode, type PeerProgram, type Place, peerPrograms, type Scheme, type Sender } from './peers.ts';

const { values: options } = parseArgs({
  options: { only: { type: 'string' }, count: { type: 'string' }, write: { type: 'boolean' } },
});
const COUNT = Number(options.count ?? 10_000);
const BYTES = 64;
const CELL_MS = 30_000;
/** nng and nanomsg subscribers drop messages beyond a queue of about a hundred, so at most this many are in flight. */
const IN_FLIGHT = 64;
const SCHEMES: readonly Scheme[] = ['tcp', 'ipc', 'abstract', 'ws', 'tls+tcp'];
const MODES: readonly Mode[] = ['listen', 'dial'];
const OURS = ['pub', 'sub', 'push', 'pull'] as const;
type Ours = (typeof OURS)[number];

const HEAD = 'm:';
const TEXT = `${HEAD}${'interop text that is always the same, quotes " and \u00e4 included.'.padEnd(80, '.')}`;

/** Body of message i: unique, and with bytes that are not valid text. */
function body(i: number): Buffer {
  const bytes = Buffer.alloc(BYTES);
  bytes.write(HEAD + String(i).padStart(8, '0'));
  for (let at = HEAD.length + 8; at < BYTES; at++) bytes[at] = (i * 31 + at * 7) & 255;
  return bytes;
}

class Matrix {
  private readonly folder = tempFolder();
  private readonly authority = new Authority();
  private readonly pair = this.authority.issue({ name: 'localhost', alt: ['DNS:localhost', 'IP:127.0.0.1'] });
  private readonly gateway: TestGateway;
  private readonly client: LocalClient;
  private cells = 0;
  private received: Buffer[] = [];

  private constructor(gateway: TestGateway) {
    this.gateway = gateway;
    this.client = gateway.gateway.broker.attach({
      clientId: 'interop',
      username: null,
      kind: 'api',
      bridge: null,
      trusted: true,
    });
    this.client.subscribe({
      topicFilter: 'l',
      qos: 0,
      retainHandling: 2,
      receiver: { receive: (publication) => this.received.push(Buffer.from(publication.payload())) },
    });
  }

  static async start(): Promise<Matrix> {
    return new Matrix(await testGateway());
  }

  async stop(): Promise<void> {
    await this.gateway.stop();
    this.authority.remove();
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** "ok", or the error. */
  async cell(ours: Ours, program: PeerProgram, scheme: Scheme, mode: Mode): Promise<string> {
    const place: Place = {
      scheme,
      url: await this.url(scheme, program.hasPaths),
      mode: mode === 'listen' ? 'dial' : 'listen',
      pattern: ours === 'pub' || ours === 'sub' ? 'pub' : 'push',
      authority: this.authority,
      pair: this.pair,
    };
    const sends = ours === 'pub' || ours === 'push';
    this.received = [];
    await this.gateway.gateway.bridges.apply([this.bridge(ours, place.url, mode, sends)]);
    try {
      return await (sends ? this.outward(ours, program, place) : this.inward(ours, program, place));
    } finally {
      await this.gateway.gateway.bridges.apply([]);
    }
  }

  // ---- internals

  private async outward(ours: Ours, program: PeerProgram, place: Place): Promise<string> {
    const receiver = await program.receive(place);
    try {
      if (!(await this.until(() => this.peers(ours) > 0))) return 'no connection';
      // A program's subscription is still pending when it connects, and nothing signals its completion.
      await new Promise((resolve) => setTimeout(resolve, 50));
      let sent = 0;
      const done = await this.until(() => {
        while (sent < COUNT && sent * BYTES - receiver.bytes() < IN_FLIGHT * BYTES) {
          const bytes = body(sent++);
          this.client.publish('m', bytes, HEAD.length, bytes.length, 0, false);
        }
        return receiver.bytes() >= COUNT * BYTES;
      });
      if (!done) return `${Math.floor(receiver.bytes() / BYTES)} of ${COUNT}`;
      const expected = Buffer.concat(Array.from({ length: COUNT }, (_, i) => body(i)));
      return receiver.all().equals(expected) ? 'ok' : 'other bytes';
    } finally {
      await receiver.stop();
    }
  }

  private async inward(ours: Ours, program: PeerProgram, place: Place): Promise<string> {
    const sender = await program.send(place, TEXT, COUNT);
    try {
      if (!(await this.until(() => this.peers(ours) > 0 || this.received.length > 0))) return 'no connection';
      if (!sender.distinct) return await this.same(sender);
      // The package does not report peers, so send markers until one arrives.
      const mark = Buffer.from(`${HEAD}mark`);
      if (!(await this.until(() => sender.send(-1, mark) && this.received.length > 0))) return 'nothing arrives';
      const marks = (): number => this.received.filter((one) => one.toString() === 'mark').length;
      let sent = 0;
      const done = await this.until(() => {
        while (sent < COUNT && sent - this.received.length < IN_FLIGHT && sender.send(sent, body(sent))) sent++;
        return this.received.length >= COUNT && this.received.length - marks() >= COUNT;
      });
      const bodies = this.received.filter((one) => one.toString() !== 'mark');
      if (!done) return `${bodies.length} of ${COUNT}`;
      const exact = bodies.every((one, i) => one.equals(body(i).subarray(HEAD.length)));
      return exact ? 'ok' : 'other bytes';
    } finally {
      await sender.stop();
    }
  }

  private async same({ finished }: Sender): Promise<string> {
    const done = await this.until(() => this.received.length >= COUNT && finished?.() !== false);
    if (!done || (finished !== null && this.received.length !== COUNT)) return `${this.received.length} of ${COUNT}`;
    const expected = Buffer.from(TEXT.slice(HEAD.length));
    return this.received.slice(0, COUNT).every((one) => one.equals(expected)) ? 'ok' : 'other bytes';
  }

  private peers(ours: Ours): number {
    return this.gateway.gateway.bridges.get(ours, 'cell')?.peers.length ?? 0;
  }

  private until(done: () => boolean): Promise<boolean> {
    return poll(done, { patienceMs: CELL_MS, everyMs: 1 });
  }

  private async url(scheme: Scheme, withPath: boolean): Promise<string> {
    const n = ++this.cells;
    if (scheme === 'ipc') return `ipc://${this.folder}/${n}.ipc`;
    if (scheme === 'abstract') return `abstract://interop-${process.pid}-${n}`;
    const port = await freePort();
    if (scheme === 'ws') return `ws://127.0.0.1:${port}${withPath ? '/sp' : ''}`;
    return scheme === 'tcp' ? `tcp://127.0.0.1:${port}` : `tls+tcp://localhost:${port}`;
  }

  private bridge(type: Ours, url: string, mode: Mode, sends: boolean): NngBridgeOptions {
    const common = {
      ...COMMON,
      name: 'cell',
      urls: [url],
      mode,
      tlsServer: mode === 'listen' ? serverTls(this.pair) : null,
      tlsClient: mode === 'dial' ? clientTls(this.authority.ca) : null,
    } as const;
    const rule = { enable: true, nngDelimiter: ':', qos: 0 } as const;
    if (sends)
      return {
        ...common,
        type: type as 'pub' | 'push',
        sendBuffer: 4 << 20,
        overflow: type === 'pub' ? 'drop_oldest' : 'block',
        spool: 0,
        queue: NO_LIMITS,
        forwards: [{ ...rule, localTopic: 'm', remoteTopic: 'm', retain: 'any', from: 'any' }],
      };
    const subscription = [{ ...rule, remoteTopic: 'm', localTopic: 'l', retain: false, match: 'prefix' } as const];
    return { ...common, type: type as 'sub' | 'pull', subscription };
  }
}

/** "1.5.2", or "" if unknown. */
function versionOf(program: string): string {
  const said = spawnSync(program, ['--version'], { encoding: 'utf8' }).stdout ?? '';
  return /\d+\.\d+[.\d]*/.exec(said)?.[0] ?? '';
}

/** Joins the rows that differ only in one column. */
function merged(rows: readonly string[][], column: number): string[][] {
  const groups = new Map<string, string[]>();
  for (const row of rows) {
    const key = row.with(column, '').join('|');
    const earlier = groups.get(key);
    groups.set(key, earlier ? row.with(column, `${earlier[column]}, ${row[column]}`) : row);
  }
  return [...groups.values()];
}

function page(rows: readonly string[][]): string {
  return `# Interop of NNG bridges
Made by \`npx tsx test/interop/run.ts --write\` (\`make interop\`). Each cell is a bridge of a running gateway and another program, ${COUNT.toLocaleString('en')} messages
from MQTT through the bridge to the program, or the other way. Every byte that arrives is compared.

- Where the gateway sends, and from the npm package \`nanomsg\` and Tidegate's own sockets, no two messages are alike and they hold bytes of every value
  (${BYTES} bytes each): all of them have to arrive, in order. At most ${IN_FLIGHT} are on their way, because subscribers of nng and nanomsg drop what
  their receive queue has no room for.
- \`nngcat\` and \`nanocat\` can send only one text again and again (\`--data\`, \`--interval 0\`): ${COUNT.toLocaleString('en')} that arrive have to be that text. As publishers they drop
  what their own queue cannot hold, so order and completeness cannot be seen there; \`nngcat --push0 --count ${COUNT}\` sends exactly as many and all have to arrive.
- libnanomsg cannot listen at a WebSocket URL with a path; its cells have none, the others have one.
- A word instead of \`ok\` says why there is no such cell, or what happened.

nngcat ${versionOf('nngcat')}, npm package nanomsg 4.2.1 (libnanomsg), Node ${process.versions.node}.

| the gateway's bridge | peer | transport | the gateway listens | the gateway dials |
|---|---|---|---|---|
${merged(merged(rows, 2), 0)
  .map((row) => `| ${row.join(' | ')} |`)
  .join('\n')}

## Workers in C and Go
These were run separately, over ipc.

| library | result |
|---|---|
| NNG 1.11 and 2.1 | The C samples in \`etc/examples\` build and work with both. With NNG 2, a program must call \`nng_init()\` first, and needs only \`nng/nng.h\`. |
| mangos 3.6, for Go | A \`rep\` worker lost nothing. Each of 3,000 messages had one result, through ten kills of the worker and two of the gateway. |

A \`pull\` socket of mangos reads 128 frames ahead of your program, and a \`push\` bridge counts those [as read](nng-bridges.md#what-is-promised). They are lost if the
process dies, so use [\`work\`](../features/local-workers.md) for messages that must not be lost.
`;
}

const matrix = await Matrix.start();
const programs = await peerPrograms();
const rows: string[][] = [];
let failed = 0;
for (const ours of OURS) {
  for (const program of programs) {
    for (const scheme of SCHEMES) {
      const cells: string[] = [];
      for (const mode of MODES) {
        const name = `${ours} ${program.name} ${scheme} ${mode}`;
        if (options.only !== undefined && !name.includes(options.only)) continue;
        const cannot = program.cannot(scheme, mode);
        const started = performance.now();
        const result = cannot ?? (await matrix.cell(ours, program, scheme, mode));
        if (cannot === null && result !== 'ok') failed++;
        process.stdout.write(`${name}: ${result} (${Math.round(performance.now() - started)} ms)\n`);
        cells.push(result);
      }
      if (cells.length > 0) rows.push([ours, program.name, scheme, ...cells]);
    }
  }
}
await matrix.stop();
if (options.write === true)
  writeFileSync(fileURLToPath(new URL('../../docs/reference/interop.md', import.meta.url)), page(rows));
process.stdout.write(`${rows.length} rows, ${failed} failed\n`);
process.exitCode = failed > 0 ? 1 : 0;
