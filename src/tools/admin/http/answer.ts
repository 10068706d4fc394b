// Responses and error ids. Codes below 200 are NanoMQ's (its REST documentation, "code"); several ids may share one.
// Independent of the HTTP server.

import type { ServerResponse } from 'node:http';
import { snakeKeys } from '../../../core/base/text/snake-keys.ts';
import type { ApiProblem, ChangeResult, JsonObject } from '../document.ts';

interface CodeRow {
  readonly code: number;
  /** The default HTTP status. */
  readonly status: number;
  readonly text: string;
}

/** All errors, by id. */
export const CODES = {
  internal: { code: 101, status: 500, text: 'the call failed inside the gateway' },
  section: { code: 101, status: 404, text: 'no such section' },
  unavailable: { code: 101, status: 503, text: 'not possible right now' },
  path: { code: 102, status: 404, text: 'no such path' },
  method: { code: 102, status: 405, text: 'the path does not support this method' },
  credentials: { code: 103, status: 401, text: 'wrong credentials' },
  anonymous: { code: 104, status: 401, text: 'credentials are required' },
  role: { code: 105, status: 403, text: 'the role of this user does not allow it' },
  origin: { code: 106, status: 403, text: 'cross-origin requests may not do this' },
  missing: { code: 108, status: 400, text: 'a required value is missing' },
  value: { code: 108, status: 400, text: 'invalid value' },
  query: { code: 108, status: 400, text: 'unknown or wrong query parameter' },
  denied: { code: 108, status: 403, text: 'not allowed' },
  json: { code: 109, status: 400, text: 'the body is not valid JSON' },
  rules: { code: 111, status: 200, text: 'this gateway has no rule engine' },
  client: { code: 112, status: 404, text: 'no such client' },
  exists: { code: 113, status: 409, text: 'this name already exists' },
  ambiguous: { code: 113, status: 409, text: 'several bridges have this name' },
  bridge: { code: 115, status: 404, text: 'no such bridge' },
  rule: { code: 115, status: 404, text: 'no such rule' },
  webhook: { code: 115, status: 404, text: 'no such webhook' },
  token: { code: 116, status: 401, text: 'the token is not valid or has expired' },
  tooLarge: { code: 201, status: 413, text: 'the body is larger than http_server.max_body' },
  tooMany: { code: 202, status: 429, text: 'too many failed logins, try again later' },
  escape: { code: 203, status: 400, text: 'the address is not a well-formed path' },
  last: { code: 204, status: 404, text: 'no message of this topic is kept' },
  topic: { code: 204, status: 404, text: 'no such retained message' },
  user: { code: 207, status: 404, text: 'no such user' },
  message: { code: 204, status: 404, text: 'no such delayed message' },
  replay: { code: 204, status: 404, text: 'no such replay' },
  watched: { code: 204, status: 404, text: 'the rule does not watch this topic' },
  account: { code: 207, status: 404, text: 'no such user, group or role' },
  accounts: { code: 210, status: 404, text: 'auth.dynamic_security is not configured' },
  past: { code: 211, status: 404, text: 'this gateway keeps no history' },
  recording: { code: 212, status: 404, text: 'no recording: neither record.path nor persistence.path is set' },
  sparkplug: { code: 213, status: 404, text: 'sparkplug.enable is not set' },
  edgeNode: { code: 214, status: 404, text: 'no such edge node or device' },
  unheard: { code: 215, status: 409, text: 'no subscriber received the command' },
  queue: { code: 216, status: 404, text: 'no such queue' },
  queueState: { code: 217, status: 409, text: 'not possible with this queue' },
  store: { code: 218, status: 404, text: 'this gateway has no store: persistence.path is not set' },
  reverted: { code: 219, status: 409, text: 'the change has failed its trial and was taken back' },
  stale: { code: 220, status: 412, text: 'it was changed meanwhile, so nothing is saved' },
  upstream: { code: 206, status: 404, text: 'no such upstream or server' },
  slow: { code: 208, status: 408, text: 'the body did not arrive in time' },
  partly: { code: 209, status: 200, text: 'reloaded, but not fully applied' },
  readers: { code: 205, status: 503, text: 'too many event streams are open' },
} as const satisfies Record<string, CodeRow>;
export type ErrorId = keyof typeof CODES;
/** What any operation may answer without declaring it. */
type CommonError = 'missing' | 'value' | 'query' | 'role' | 'exists' | 'stale' | 'unavailable' | 'reverted';

/** The body of a failure. `message` is the id's text and the detail. */
export type FailureJson = {
  readonly code: number;
  readonly error: ErrorId;
  readonly message: string;
  readonly detail?: string;
  readonly pointer: string;
  readonly problems?: readonly ApiProblem[];
};

/** A response. `Id`: the errors that it may be, beyond the common ones. */
export type Answer<Id extends ErrorId = never> = AnswerOr<Id | CommonError>;

export interface AnswerOr<Id> {
  readonly status: number;
  readonly contentType: string;
  readonly body: string | Uint8Array;
  readonly headers?: Readonly<Record<string, string | string[]>>;
  /** Takes over the response after its headers are sent; `body` is not used. */
  readonly stream?: (response: ServerResponse, lastEventId: string | null) => void;
  readonly error?: Id;
}

export function isAnswer(value: unknown): value is Answer<ErrorId> {
  return typeof value === 'object' && value !== null && 'contentType' in value;
}

const JSON_TYPE = 'application/json; charset=utf-8';

export function json(value: object, status = 200, headers?: Answer['headers']): Answer {
  return { status, contentType: JSON_TYPE, body: JSON.stringify(value), headers };
}

/** {"code":0}. */
export function done(status = 200): Answer {
  return json({ code: 0 }, status);
}

/**
 * A failed call.
 * @param detail appended to the code's text
 * @param pointer JSON pointer (RFC 6901) into the body, "" for the whole body
 */
export function fail<Id extends ErrorId>(
  id: Id,
  detail?: string,
  pointer = '',
  headers?: Readonly<Record<string, string>>,
): AnswerOr<Id> {
  return { ...failWith(id, { detail, pointer }), headers };
}

/** A failure with further members, such as `problems` or `data`. */
export function failWith<Id extends ErrorId>(
  id: Id,
  more: { readonly detail?: string; readonly [member: string]: unknown },
): AnswerOr<Id> {
  const { code, status, text } = CODES[id];
  const message = more.detail === undefined ? text : `${text}: ${more.detail}`;
  return { ...json({ code, error: id, message, pointer: '', ...more }, status), error: id };
}

/**
 * The response to an invalid document: the first problem is the message, and up to 20 are listed.
 * @param at the pointer of the document within the body
 */
export function refuse(problems: readonly ApiProblem[], at = ''): Answer {
  const listed = problems.slice(0, 20).map(({ pointer, message }) => ({ pointer: at + pointer, message }));
  return failWith('value', { detail: listed[0]?.message, pointer: listed[0]?.pointer ?? '', problems: listed });
}

/** The response to a change of a named item: `done` with `status` on success. */
export function changed<Id extends ErrorId>(result: ChangeResult, missing: Id, status = 200, at = ''): Answer<Id> {
  if (result.ok)
    return result.report === undefined ? done(status) : json({ code: 0, data: snakeKeys(result.report) }, status);
  if (result.why === 'missing') return fail(missing);
  if (result.why === 'invalid') return refuse(result.problems, at);
  return 'message' in result ? fail(result.why, result.message) : fail(result.why);
}

/** Whether a parsed document is an object, not an array. */
export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
