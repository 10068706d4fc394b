// The typed client of the REST API, without a transport: `ctl` adds node:http, the console adds fetch. A call names an
// operation by its id, and gives path parameters, query parameters and `body` in one object. Runs in browsers too: of
// the operations it takes only their types.
import type { Operations } from './api/routes.ts';
import type { ApiProblem } from './document.ts';
import type { ErrorId, FailureJson } from './http/answer.ts';

export type OperationId = keyof Operations;
export type InputOf<Id extends OperationId> = Operations[Id]['input'];
export type ReplyOf<Id extends OperationId> = Operations[Id]['reply'] & {
  readonly code: number;
  readonly message?: string;
};
export type DataOf<Id extends OperationId> = ReplyOf<Id> extends { data?: infer Data } ? Data : never;

/** The arguments after the id: the input is required if any of its members is. */
export type InputArgument<Id extends OperationId> = keyof InputOf<Id> extends never
  ? []
  : Partial<InputOf<Id>> extends InputOf<Id>
    ? [input?: InputOf<Id>]
    : [input: InputOf<Id>];

export type ApiCall = <Id extends OperationId>(id: Id, ...input: InputArgument<Id>) => Promise<ReplyOf<Id>>;

export interface ApiRequest {
  readonly method: string;
  /** The path with its query. */
  readonly target: string;
  /** JSON. */
  readonly body: string | undefined;
}

/** Members of `input` that are undefined are left out. */
export function requestOf(id: OperationId, input: object = {}): ApiRequest {
  const [method, template] = id.split(' ');
  const { body, ...values } = input as Record<string, unknown>;
  const escaped = (name: string): string => encodeURIComponent(String(values[name] ?? ''));
  // A path cannot hold these names, so they go into the query.
  const isDots = (name: string): boolean => /^\.\.?$/.test(escaped(name));
  const path = template.replaceAll(/\{(\w+)\}/g, (_, name: string) => (isDots(name) ? '-' : escaped(name)));
  const query = Object.keys(values)
    .filter((name) => values[name] !== undefined && (isDots(name) || !template.includes(`{${name}}`)))
    .map((name) => `${name}=${escaped(name)}`);
  const target = `/api/v4${path}${query.length === 0 ? '' : `?${query.join('&')}`}`;
  return { method, target, body: JSON.stringify(body) };
}

/** A refused call. */
export class ApiError extends Error {
  readonly status: number;
  /** Absent if the response is not a gateway's. */
  readonly id: ErrorId | undefined;
  readonly detail: string | undefined;
  readonly pointer: string;
  readonly problems: readonly ApiProblem[];

  constructor(status: number, failure: Partial<FailureJson>) {
    super(typeof failure.message === 'string' ? failure.message : `HTTP status ${status}`);
    this.status = status;
    this.id = failure.error;
    this.detail = failure.detail;
    this.pointer = failure.pointer ?? '';
    this.problems = failure.problems ?? [];
  }
}

function documentOf(text: string): Partial<FailureJson> {
  try {
    return Object(JSON.parse(text));
  } catch {
    // Not a gateway's response; the HTTP status is enough.
    return {};
  }
}

export function readFailure(status: number, text: string): ApiError {
  return new ApiError(status, documentOf(text));
}

/** Reads a response. One with `data` is no error whatever its code: a reload may be applied in part. */
export function readReply<Id extends OperationId>(status: number, text: string): ReplyOf<Id> | ApiError {
  const document = documentOf(text);
  const succeeded = status < 400 && (document.code === 0 || 'data' in document);
  return succeeded ? (document as ReplyOf<Id>) : new ApiError(status, document);
}
