// The REST client of `tidegate ctl`: resolves address and credentials, makes the calls. The address comes from --url,
// TIDEGATE_URL, a configuration's http_server, or the local gateway's control socket; credentials likewise, with
// passwords preferably from a file. Certificates are always verified: --cafile sets the CA, and verification cannot be
// disabled.
import { readFile } from 'node:fs/promises';
import { type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { SYSTEM_TLS } from '../../../core/base/net/system-tls.ts';
import { basicAuthorization, hostOf, portOf, urlHost } from '../../../core/base/net/url.ts';
import { markOf } from '../../../core/base/system/run-folder.ts';
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import { decodeSecret, decodeText } from '../../../core/base/text/user-text.ts';
import { looksHashed } from '../../../core/credentials/password-hash.ts';
import { Attempt } from '../../../core/outbound/attempt.ts';
import { openSocket, openUnixSocket } from '../../../core/outbound/socket.ts';
import { secure } from '../../../core/outbound/tls.ts';
import type { HttpServerConfig, Loaded, WebUserConfig } from '../../../gateway/config/config.ts';
import { loadConfig } from '../../../gateway/config/load.ts';
import {
  type ApiCall,
  ApiError,
  type ApiRequest,
  type InputArgument,
  type OperationId,
  readFailure,
  readReply,
  requestOf,
} from '../../admin/client.ts';
import { type Env, localGateways } from './local.ts';
import { printableLines } from './table.ts';

/** Response timeout and size limit. */
const ANSWER_MS = 15_000;
const MAX_ANSWER_BYTES = 256 * 1024 * 1024;
const NO_GATEWAY =
  'the configuration has no http_server, and no control socket of a gateway that runs it was found; ' +
  'start the gateway, and run ctl as its user or as root';
const DEFAULT_URL = 'http://127.0.0.1:8081';

/** The options of `ctl` itself, as parsed by commander. */
export interface CtlOptions {
  readonly config?: string;
  readonly set?: readonly string[];
  readonly url?: string;
  readonly user?: string;
  readonly password?: string;
  readonly passwordFile?: string;
  readonly token?: string;
  readonly cafile?: string;
  readonly json?: boolean;
}

interface Target {
  readonly base: URL;
  /** Path of a control socket; null: over TCP. */
  readonly socket: string | null;
  readonly authorization: string | null;
  readonly ca: string | null;
  /** Carries a request by other means than a socket, and yields the HTTP response. */
  readonly tunnel?: { readonly address: string; readonly open: (request: ApiRequest) => Duplex };
}

/** Throws CLI-FAILED if the file cannot be read. @param what how the message calls it */
async function textIn(path: string, decode: (bytes: Buffer) => string, what = path): Promise<string> {
  try {
    return decode(await readFile(path));
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `${what}: ${systemErrorText(error)}`, error);
  }
}

function socketTarget(socket: string | null): Target {
  return { base: new URL('http://localhost'), socket, authorization: null, ca: null };
}

function addressOf(server: HttpServerConfig): string {
  // A wildcard bind is reachable through loopback.
  const host = server.ipAddr === '0.0.0.0' ? '127.0.0.1' : server.ipAddr === '::' ? '::1' : server.ipAddr;
  return `${server.tls === null ? 'http' : 'https'}://${urlHost(host)}:${server.port}`;
}

/** The configuration's http_server; null if no file was specified and none is found. */
function configured(options: CtlOptions, env: Env): Loaded | null {
  const asked = options.config !== undefined || (options.set?.length ?? 0) > 0;
  try {
    const loaded = loadConfig({ file: options.config, set: options.set, env });
    if (loaded.config.httpServer === null && asked) throw new GatewayError('CLI-FAILED', NO_GATEWAY);
    return loaded;
  } catch (error) {
    if (!asked && error instanceof GatewayError && error.code === 'CFG-READ') return null;
    throw error;
  }
}

/** A configured user with a plaintext password: the named one, else an admin, else any. */
function configuredUser(server: HttpServerConfig | null, name: string | null): WebUserConfig | undefined {
  const readable = (server?.users ?? []).filter(({ password }) => !looksHashed(password));
  if (name !== null) return readable.find(({ username }) => username === name);
  return readable.find(({ role }) => role === 'admin') ?? readable[0];
}

/**
 * The control socket of the only local gateway, or of the one that runs the named file without http_server. Null if
 * there is none, or an address or credentials were given.
 */
async function localSocket(options: CtlOptions, env: Env): Promise<string | null> {
  const { config, set = [] } = options;
  if (namesTarget(options, env) || (config === undefined && set.length > 0)) return null;
  const found = await localGateways(env, undefined, config === undefined ? undefined : markOf(config));
  const usable = found.filter((gateway) => gateway.open && gateway.trusted);
  // Among several, the one with http_server is the one that is meant to be managed.
  const served = usable.filter(({ mark }) => mark === undefined);
  const open = served.length > 0 ? served : usable;
  if (open.length === 1) return open[0].path;
  if (open.length > 1) {
    const pids = open.map(({ pid }) => pid).join(', ');
    throw new GatewayError(
      'CLI-USAGE',
      `${open.length} gateways run here (processes ${pids}): choose one with --url or -c`,
    );
  }
  // Another user's gateway must be reached over TCP, with credentials.
  return null;
}

function namesTarget({ url, user, password, passwordFile, token }: CtlOptions, env: Env): boolean {
  const asked = [url, user, password, passwordFile, token, env.TIDEGATE_URL, env.TIDEGATE_USER, env.TIDEGATE_TOKEN];
  return asked.some((word) => word !== undefined);
}

/** The control socket of the gateway that runs these files, if they hold no password with which to log in. */
async function socketInsteadOfLogin({ config, files }: Loaded, env: Env): Promise<string | null> {
  const { httpServer: server } = config;
  if (server?.authType === 'no_auth' || configuredUser(server, null) !== undefined) return null;
  for (const { path, open, trusted } of await localGateways(env))
    if (
      open &&
      trusted &&
      (await CtlClient.local(path)
        .runs(files[0])
        .catch(() => false))
    )
      return path;
  return null;
}

async function resolve(options: CtlOptions, env: Env): Promise<Target> {
  const socket = await localSocket(options, env);
  if (socket !== null) return socketTarget(socket);
  const url = options.url ?? env.TIDEGATE_URL;
  const loaded = url === undefined ? configured(options, env) : null;
  const own = loaded === null || namesTarget(options, env) ? null : await socketInsteadOfLogin(loaded, env);
  if (own !== null) return socketTarget(own);
  const server = loaded?.config.httpServer ?? null;
  const text = url ?? (server === null ? DEFAULT_URL : addressOf(server));
  if (!URL.canParse(text) || !/^https?:$/.test(new URL(text).protocol)) {
    throw new GatewayError('CLI-USAGE', `--url expects http://host:port or https://host:port, not "${text}"`);
  }
  const base = new URL(text);
  const file = options.passwordFile ?? env.TIDEGATE_PASSWORD_FILE;
  const named = options.user ?? env.TIDEGATE_USER ?? null;
  const known = configuredUser(server, named);
  const user = named ?? known?.username ?? null;
  const password =
    options.password ??
    (file === undefined ? undefined : await textIn(file, decodeSecret, `password file ${file}`)) ??
    env.TIDEGATE_PASSWORD ??
    known?.password;
  const token = options.token ?? env.TIDEGATE_TOKEN;
  const basic =
    user === null ? basicAuthorization(base) : `Basic ${Buffer.from(`${user}:${password ?? ''}`).toString('base64')}`;
  const ca = options.cafile === undefined ? null : await textIn(options.cafile, decodeText);
  return { base, socket: null, authorization: token === undefined ? basic : `Bearer ${token}`, ca };
}

export class CtlClient {
  private readonly target: Target;

  private constructor(target: Target) {
    this.target = target;
  }

  /** Whether the gateway runs this main file. Throws CLI-FAILED if it does not answer. */
  async runs(main: string): Promise<boolean> {
    const [{ config_file: file }] = (await this.call('GET /nodes')).data;
    return markOf(file ?? undefined) === markOf(main);
  }

  /** Resolves address and credentials; sends no request. Throws GatewayError CLI-USAGE, CFG-INVALID, CLI-FAILED. */
  static async open(options: CtlOptions, env: Env): Promise<CtlClient> {
    return new CtlClient(await resolve(options, env));
  }

  /** A client of one local gateway's control socket. */
  static local(socket: string): CtlClient {
    return new CtlClient(socketTarget(socket));
  }

  /** A client of a site. The errors of its connections are passed on as they are. */
  static through(address: string, open: (request: ApiRequest) => Duplex): CtlClient {
    return new CtlClient({ ...socketTarget(null), tunnel: { address, open } });
  }

  /** False if somebody on the way could have written the responses. */
  get isTrusted(): boolean {
    return this.target.tunnel === undefined;
  }

  get address(): string {
    const { base, socket, tunnel } = this.target;
    if (tunnel !== undefined) return tunnel.address;
    return socket === null ? base.origin : `unix:${socket}`;
  }

  /** Throws GatewayError CLI-FAILED on no response, or on an error response with its ApiError as the cause. */
  readonly call: ApiCall = async (id, ...[input]) => {
    const response = await this.send(requestOf(id, input), false);
    const reply = readReply<typeof id>(response.statusCode ?? 0, await readAll(response));
    if (reply instanceof ApiError) throw failure(reply);
    return reply;
  };

  /** Like call(), for a response that is read as a stream. */
  async stream<Id extends OperationId>(id: Id, ...[input]: InputArgument<Id>): Promise<IncomingMessage> {
    const response = await this.send(requestOf(id, input), true);
    const { statusCode: status = 0 } = response;
    if (status !== 200) throw failure(readFailure(status, await readAll(response)));
    // A slow reader, such as a pager, is not a timeout.
    response.setTimeout(0);
    return response;
  }

  /** Sends a request; resolves when the response headers arrive. */
  private async send({ method, target: path, body }: ApiRequest, streamed: boolean): Promise<IncomingMessage> {
    const { base, authorization, tunnel } = this.target;
    const headers: Record<string, string> = { accept: streamed ? '*/*' : 'application/json', host: base.host };
    if (authorization !== null) headers.authorization = authorization;
    if (body !== undefined) {
      headers['content-type'] = 'application/json';
      headers['content-length'] = String(Buffer.byteLength(body));
    }
    try {
      const socket = tunnel?.open({ method, target: path, body }) ?? (await this.connect());
      return await new Promise((resolve, reject) => {
        const options = { method, path, headers, createConnection: () => socket };
        const sent = request(options, resolve).on('error', reject);
        // Without this, a response that is cut short would only say "aborted".
        if (tunnel) sent.once('response', (response) => socket.once('error', (error) => response.destroy(error)));
        sent.setTimeout(ANSWER_MS, () => sent.destroy(new Error('timed out')));
        sent.end(body);
      });
    } catch (error) {
      if (tunnel !== undefined && error instanceof GatewayError) throw error;
      const cause = error instanceof GatewayError ? (error.cause ?? error) : error;
      const refused = (cause as NodeJS.ErrnoException).code === 'ECONNREFUSED';
      const hint = refused ? '; ctl needs a running gateway, with an http_server block unless it is your own' : '';
      throw new GatewayError('CLI-FAILED', `${this.address} does not answer: ${systemErrorText(cause)}${hint}`, cause);
    }
  }

  private async connect(): Promise<Socket> {
    const { base, socket: path, ca } = this.target;
    const attempt = new Attempt(this.address, { timeoutMs: ANSWER_MS });
    const host = hostOf(base);
    const socket = await (path === null
      ? openSocket({ host, port: portOf(base) }, attempt)
      : openUnixSocket(path, attempt));
    socket.allowHalfOpen = false;
    return base.protocol === 'https:'
      ? attempt.within(socket, secure(socket, { ...SYSTEM_TLS, ca }, { host }))
      : socket;
  }
}

function readAll(response: IncomingMessage): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    response.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > MAX_ANSWER_BYTES) response.destroy(new Error('the answer is too large'));
      else chunks.push(chunk);
    });
    response.on('error', (error) =>
      reject(error instanceof GatewayError ? error : new GatewayError('CLI-FAILED', errorText(error), error)),
    );
    response.on('end', () => resolve(Buffer.concat(chunks).toString()));
  });
}

function failure(reply: ApiError): GatewayError {
  const hint =
    reply.status === 401
      ? ' (--user with --password-file, TIDEGATE_USER and TIDEGATE_PASSWORD, or run as root or the user of the gateway)'
      : '';
  return new GatewayError('CLI-FAILED', `${printableLines(reply.message)}${hint}`, reply);
}

/** The error response behind a failed call; rethrows anything else. */
export function refusalOf(error: unknown): ApiError {
  if (error instanceof GatewayError && error.cause instanceof ApiError) return error.cause;
  throw error;
}
