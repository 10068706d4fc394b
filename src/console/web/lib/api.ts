// REST API client and login state. Used by every page. The browser holds the cookie; the CSRF token for writes is kept
// here. Any call without a valid session leads to the login page.

import type { Role } from '../../../admin/admin.ts';
import type { MeJson } from '../../../admin/api/session.ts';
import type { FailureJson, ProblemJson } from '../../../admin/http/answer.ts';
import { createStore } from './store.ts';
import { answerText } from './words.ts';

const ROLES: readonly Role[] = ['viewer', 'operator', 'admin'];

/** A refused call, with the details from its response. */
export class ApiError extends Error {
  readonly status: number;
  readonly code: number;
  readonly pointer: string;
  readonly problems: readonly ProblemJson[];

  constructor(status: number, code: number, message: string, pointer: string, problems: readonly ProblemJson[]) {
    super(message);
    this.status = status;
    this.code = code;
    this.pointer = pointer;
    this.problems = problems;
  }
}

/** undefined: not known yet; null: nobody is logged in. */
export const me = createStore<MeJson | null | undefined>(undefined);
/** Whether the user logged out explicitly, in which case page state is discarded. */
export const left = createStore(false);
/** Whether the last call reached the gateway. */
export const reachable = createStore(true);

export function can(needed: Role): boolean {
  const role = me.get()?.role;
  return role !== undefined && ROLES.indexOf(role) >= ROLES.indexOf(needed);
}

async function send(method: string, path: string, body?: unknown): Promise<Response> {
  const headers: Record<string, string> = { 'x-requested-with': 'tidegate' };
  const csrf = me.get()?.csrf;
  if (csrf !== null && csrf !== undefined && method !== 'GET') headers['x-csrf-token'] = csrf;
  if (body !== undefined) headers['content-type'] = 'application/json';
  try {
    const response = await fetch(path, {
      method,
      headers,
      body: body === undefined ? undefined : JSON.stringify(body),
      cache: 'no-store',
    });
    reachable.set(true);
    return response;
  } catch {
    reachable.set(false);
    throw new ApiError(0, 0, 'unreachable', '', []);
  }
}

/** One call below /api/v4; throws ApiError. */
export async function call<T>(method: string, path: string, body?: unknown): Promise<T> {
  const response = await send(method, `/api/v4${path}`, body);
  let answer: unknown;
  try {
    answer = await response.json();
  } catch {
    throw new ApiError(response.status, 0, `HTTP ${response.status}`, '', []);
  }
  if (response.ok) return answer as T;
  const { code = 0, message = `HTTP ${response.status}`, pointer = '', problems = [] } = answer as Partial<FailureJson>;
  if (response.status === 401 && path !== '/login' && me.get() !== undefined) me.set(null);
  throw new ApiError(response.status, code, message, pointer, problems);
}

/** The `data` of a GET. */
export async function fetchData<T>(path: string): Promise<T> {
  return (await call<{ data: T }>('GET', path)).data;
}

/** Finds out who is logged in. */
export async function whoAmI(): Promise<void> {
  try {
    me.set(await fetchData<MeJson>('/me'));
  } catch (error) {
    me.set(null);
    if (error instanceof ApiError && error.status !== 401) throw error;
  }
}

export async function login(credentials: Readonly<Record<string, string>>): Promise<void> {
  const { data } = await call<{ data: MeJson }>('POST', '/login', credentials);
  left.set(false);
  me.set({ ...data, via: 'session' });
}

export async function logout(): Promise<void> {
  try {
    await call('POST', '/logout');
  } catch (error) {
    // After any other failure the session is still valid.
    if (!(error instanceof ApiError && error.status === 401)) throw error;
  }
  left.set(true);
  me.set(null);
}

/** Escapes a value for a path or query. */
export function escaped(text: string): string {
  return encodeURIComponent(text);
}

/** Builds "?a=1&b=x" from the non-empty values. */
export function query(values: Readonly<Record<string, string | number | undefined>>): string {
  const parts = Object.entries(values)
    .filter(([, value]) => value !== undefined && value !== '')
    .map(([name, value]) => `${name}=${escaped(String(value))}`);
  return parts.length === 0 ? '' : `?${parts.join('&')}`;
}

/** The error message, in the page's language. */
export function textOf(error: unknown): string {
  return answerText(error instanceof Error ? error.message : String(error));
}
