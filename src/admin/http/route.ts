// A route: method, path, required role, shapes of request and response, and handler. The single route list
// (api/routes.ts) feeds the server (app.ts), the description (openapi/openapi.ts) and its tests. Handlers are plain
// functions of a Call and independent of HTTP.
import type { IncomingHttpHeaders } from 'node:http';
import type { Json, Role } from '../admin.ts';
import type { Shape } from '../openapi/shape.ts';
import type { Answer } from './answer.ts';

/** The caller. `open`: no credentials are configured and the server is bound to loopback. */
export interface Caller {
  readonly username: string;
  readonly role: Role;
  readonly via: 'open' | 'basic' | 'jwt' | 'session' | 'socket';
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
}

export interface Call {
  /** Path parameters, decoded. */
  readonly params: ReadonlyMap<string, string>;
  /** Only keys that the route lists. */
  readonly query: ReadonlyMap<string, string>;
  /** The parsed body; null when there is none. */
  readonly body: Json;
  readonly caller: Caller;
  readonly asking: RequestHead;
}

export interface QueryParameter {
  readonly name: string;
  readonly text: string;
  readonly type: 'string' | 'integer' | 'boolean';
}

export type RouteHandler<Data = never> = (call: Call) => Answer<Data> | Promise<Answer<Data>>;

export interface RouteSpec<Data> {
  readonly text: string;
  /** The minimum role; public = no credentials required. */
  readonly role: Role | 'public';
  readonly query?: readonly QueryParameter[];
  /** The JSON request body, which the handler must validate; absent = no body is read. */
  readonly body?: Shape;
  /** An empty body is accepted, as null. */
  readonly bodyOptional?: true;
  /** The response's `data`; absent = just {"code":0}. */
  readonly data?: Shape<Data>;
  /** The response's `meta`, for lists that come in pages. */
  readonly meta?: Shape;
  /** The whole response, if it has another form than {"code","data","meta"}. */
  readonly whole?: Shape;
  /** The media type of the response, if it is not JSON. */
  readonly produces?: string;
  /** When the call creates a resource and responds with status 201. */
  readonly creates?: 'always' | 'if-missing';
  /** Error statuses beyond those that follow from its role, path and inputs. */
  readonly fails?: readonly number[];
  /** Keeps a non-GET route out of the audit log: it changes nothing, or writes its own entry. */
  readonly quiet?: boolean;
  readonly handle: RouteHandler<NoInfer<Data>>;
}

export interface ApiRoute extends RouteSpec<unknown> {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** In OpenAPI notation: /api/v4/clients/{id}. */
  readonly path: string;
  readonly query: readonly QueryParameter[];
}

/** Declares a route; the compiler checks the data that its handler returns against `spec.data`. */
export function route<Data = never>(method: ApiRoute['method'], path: string, spec: RouteSpec<Data>): ApiRoute {
  return { method, path, query: [], ...spec };
}

/** A path parameter; always present if the route matched. */
export function param(call: Call, name: string): string {
  return call.params.get(name) ?? '';
}
