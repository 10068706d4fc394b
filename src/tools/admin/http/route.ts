// The declaration of an operation: role, parameters, body, response and error ids, with its handler. The same
// declaration validates each request, yields the OpenAPI description, and types the handler and the client
// (admin/client.ts). A handler sees checked values only, and is independent of HTTP.
import type { IncomingHttpHeaders } from 'node:http';
import * as v from 'valibot';
import type { WebAccess } from '../access/access.ts';
import type { Audit } from '../access/audit.ts';
import type { ConsoleOptions, Json, Role } from '../admin.ts';
import type { EventFeed } from '../event-feed.ts';
import type { ProcessMetrics } from '../metrics/process.ts';
import { type Answer, type ErrorId, fail, isAnswer, json } from './answer.ts';
import { ANY, check, refusal, type Schema, type TypeOf, type ValuesOf } from './schema.ts';

/** The caller. `open`: no credentials are configured and the server is bound to loopback. */
export interface Caller {
  readonly username: string;
  readonly role: Role;
  readonly via: 'open' | 'basic' | 'jwt' | 'session' | 'socket' | 'key';
  /** Remaining lifetime of the caller's token, in milliseconds. */
  readonly lifeMs?: number;
  /** For a token: see TokenOwner. */
  readonly trust?: string;
}

/** Request data available before the body is read. */
export interface RequestHead {
  readonly headers: IncomingHttpHeaders;
  /** Address without port. */
  readonly remote: string;
  /** It came over TLS. */
  readonly secure: boolean;
  /** It came over the control socket: from the gateway's user or root. */
  readonly local?: boolean;
  /** The user id of the process that has sent it over loopback; null if the system does not say. */
  readonly account?: () => Promise<number | null>;
  /** It came through the uplink of a site, and this operator's signature has been verified. */
  readonly signer?: Caller;
}

/** What handlers work with; one for each server. */
export interface RouteParts extends ConsoleOptions {
  readonly access: WebAccess;
  readonly audit: Audit;
  readonly feed: EventFeed;
  readonly process: ProcessMetrics;
  readonly routes: () => readonly ApiRoute[];
  /** Open event streams, by kind. */
  readonly streams: Map<string, number>;
  /** The highest values seen at scrape time, for NanoMQ's `_max` series. */
  readonly highest: Map<string, number>;
}

/** A request as it arrived. */
export interface RawCall {
  /** Path parameters, decoded. */
  readonly params: Readonly<Record<string, string>>;
  /** Only names that the route lists. */
  readonly query: ReadonlyMap<string, string>;
  /** null when there is none. */
  readonly body: Json;
  /** The body as it was written. */
  readonly source?: Buffer;
  readonly caller: Caller;
  readonly asking: RequestHead;
}

type NoEntries = Record<never, never>;
type NamesIn<Path> = Path extends `${string}{${infer Name}}${infer Rest}` ? Name | NamesIn<Rest> : never;
export type PathValues<Id> = { readonly [Name in NamesIn<Id>]: string };

export interface Call<Params = NoEntries, Query extends v.ObjectEntries = NoEntries, Body = unknown, Found = unknown>
  extends Pick<RawCall, 'caller' | 'asking' | 'source'> {
  readonly params: Params;
  readonly query: ValuesOf<Query>;
  readonly body: Body;
  /** The result of the route's `find`. */
  readonly found: Found;
}

interface Declaration {
  readonly text: string;
  /** The minimum role; public = no credentials required. */
  readonly role: Role | 'public';
  readonly query?: v.ObjectEntries;
  /** Absent = no body is read. If the schema is nullable, the body may be empty. */
  readonly body?: Schema;
  /** Its body may exceed http_server.max_body by one message of the largest size, in base64. */
  readonly carriesMessage?: boolean;
  /** Replaces the pointer of a flaw in the body, where a release has promised another. */
  readonly pointer?: (found: string) => string;
  /** The members of the response besides `code`. */
  readonly reply?: v.ObjectEntries;
  /** The whole response if it has no `code`, or its media type if it is not JSON. */
  readonly produces?: Schema | string;
  /** When the call creates a resource and responds with status 201. */
  readonly creates?: 'always' | 'if-missing';
  /** The errors that `find` and `handle` may return, beyond the common ones. */
  readonly errors?: readonly ErrorId[];
  /** Keeps a non-GET route out of the audit log: it changes nothing, or writes its own entry. */
  readonly quiet?: boolean;
}

export interface ApiRoute extends Declaration {
  readonly method: string;
  /** In OpenAPI notation: /clients/{id}. */
  readonly path: string;
  readonly handle: (call: RawCall, parts: RouteParts) => Promise<Answer<ErrorId>>;
}

/** A route with the types of its request and response. */
export interface Operation<Id, Input, Reply> extends ApiRoute {
  /** Never set. */
  readonly types?: { readonly id: Id; readonly input: Input; readonly reply: Reply };
}

type Outcome<Reply extends v.ObjectEntries, Id extends ErrorId> =
  (keyof Reply extends never ? never : ValuesOf<Reply> & { readonly contentType?: never }) | Answer<Id>;
type BodyInput<Input> = [Input] extends [never] ? unknown : null extends Input ? { body?: Input } : { body: Input };

/** Declares an operation. Its `id` is the method and the path below /api/v4. */
export function route<
  Id extends `${'GET' | 'POST' | 'PUT' | 'DELETE'} /${string}`,
  Query extends v.ObjectEntries = NoEntries,
  Body extends Schema = never,
  Reply extends v.ObjectEntries = NoEntries,
  Errors extends ErrorId = never,
  Found = undefined,
>(
  id: Id,
  spec: Declaration & {
    readonly query?: Query;
    readonly body?: Body;
    readonly reply?: Reply;
    readonly errors?: readonly Errors[];
    /** Looks up what the call is about. Its failure comes before that of any value. */
    readonly find?: (parts: RouteParts, call: RawCall) => Found;
    readonly handle: (
      call: NoInfer<Call<PathValues<Id>, Query, TypeOf<Body>, Exclude<Found, Answer<Errors>>>>,
      parts: RouteParts,
    ) => NoInfer<Outcome<Reply, Errors> | Promise<Outcome<Reply, Errors>>>;
  },
): Operation<
  Id,
  PathValues<Id> & v.InferInput<v.ObjectSchema<Query, undefined>> & BodyInput<v.InferInput<Body>>,
  ValuesOf<Reply>
> {
  const [method, path] = id.split(' ');
  const handle = async (raw: RawCall, parts: RouteParts): Promise<Answer<ErrorId>> => {
    const found = spec.find?.(parts, raw);
    if (isAnswer(found)) return found;
    const values = checkRequest(spec, raw);
    if (isAnswer(values)) return values;
    const outcome = await spec.handle({ ...raw, ...values, found } as Parameters<typeof spec.handle>[0], parts);
    return isAnswer(outcome) ? outcome : json({ code: 0, ...outcome }, spec.creates === 'always' ? 201 : 200);
  };
  return { ...spec, method, path, handle };
}

/** A query has only text: a parameter that is declared as a number or a flag is converted if it is spelled as one. */
function typedValue(text: string, schema: v.ObjectEntries[string]): string | number | boolean {
  const { type } = 'wrapped' in schema ? (schema.wrapped as Schema) : schema;
  if (type === 'number' && /^\d{1,15}$/.test(text)) return Number(text);
  return type === 'boolean' && (text === 'true' || text === 'false') ? text === 'true' : text;
}

/** Marks a query parameter that only admins may use, whatever the route's role. */
export function forAdmins<S extends Schema>(schema: S): S {
  return { ...schema, forAdmins: true };
}

function checkRequest(
  { query: entries = {}, body: schema, pointer }: Declaration,
  raw: RawCall,
): { readonly query: object; readonly body: unknown } | Answer {
  const asked = [...raw.query].map(([name, text]) => [name, typedValue(text, entries[name])] as const);
  const query = check(v.object(entries), Object.fromEntries(asked));
  if ('id' in query)
    return query.id === 'missing'
      ? fail('missing', `the query parameter ${query.detail}`)
      : fail('query', query.detail);
  const reserved = asked.find(([name, value]) => value !== false && 'forAdmins' in entries[name]);
  if (reserved !== undefined && raw.caller.role !== 'admin')
    return fail('role', `only an admin can use ${reserved[0]}`);
  const body = check(schema ?? ANY, raw.body);
  if ('id' in body) return refusal({ ...body, pointer: pointer?.(body.pointer) ?? body.pointer });
  return { query: query.value, body: body.value };
}
