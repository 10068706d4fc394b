// A route: method, path, required role, inputs and handler. The single route list (api/routes.ts) feeds the server
// (app.ts), the description (openapi/openapi.ts) and its tests. Handlers are plain functions of a Call and independent
// of HTTP.
import type { IncomingHttpHeaders } from 'node:http';
import type { Json, Role } from '../console.ts';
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

export interface ApiRoute {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** In OpenAPI notation: /api/v4/clients/{id}. */
  readonly path: string;
  /** The minimum role; public = no credentials required. */
  readonly role: Role | 'public';
  readonly text: string;
  readonly query: readonly QueryParameter[];
  /** none: a body is not read; optional: an empty one is null; json: it must be JSON. */
  readonly body: 'none' | 'optional' | 'json';
  /** Keeps a non-GET route out of the audit log: it changes nothing, or writes its own entry. */
  readonly quiet?: boolean;
  handle(call: Call): Answer | Promise<Answer>;
}

/** A GET that takes no body. */
export function get(
  path: string,
  text: string,
  handle: ApiRoute['handle'],
  role: ApiRoute['role'] = 'viewer',
  query: readonly QueryParameter[] = [],
): ApiRoute {
  return { method: 'GET', path, role, text, query, body: 'none', handle };
}

/** A call that changes something. */
export function write(
  method: 'POST' | 'PUT' | 'DELETE',
  path: string,
  text: string,
  body: ApiRoute['body'],
  role: Role,
  handle: ApiRoute['handle'],
  query: readonly QueryParameter[] = [],
): ApiRoute {
  return { method, path, role, text, query, body, handle };
}

/** A path parameter; always present if the route matched. */
export function param(call: Call, name: string): string {
  return call.params.get(name) ?? '';
}
