// The REST client over fetch, and the login state. The browser holds the cookie; the CSRF token for writes is kept
// here. Any call without a valid session leads to the login page.

import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { Role } from '../../admin/admin.ts';
import type { MeJson } from '../../admin/api/session.ts';
import {
  ApiError,
  type ApiRequest,
  type InputArgument,
  type InputOf,
  type OperationId,
  type ReplyOf,
  readReply,
  requestOf,
} from '../../admin/client.ts';
import { ERRORS } from '../chinese/errors.ts';
import { hrefOf, place } from './route.ts';
import { createStore } from './store.ts';
import { answerText, language, t } from './words.ts';

const ROLES: readonly Role[] = ['viewer', 'operator', 'admin'];

/** undefined: not known yet; null: nobody is logged in. */
export const me = createStore<MeJson | null | undefined>(undefined);
/** Whether the user logged out explicitly, in which case page state is discarded. */
export const left = createStore(false);
/** Whether the gateway has no user who could log in. */
export const lacksUser = createStore(false);
/** Whether the gateway has asked for a token rather than a password. */
export const wantsToken = createStore(false);
/** Whether the last call reached the gateway. */
export const reachable = createStore(true);
/** Counts the calls of this page that may have changed something. */
export const changes = createStore(0);

export function can(needed: Role): boolean {
  const role = me.get()?.role;
  return role !== undefined && ROLES.indexOf(role) >= ROLES.indexOf(needed);
}

/**
 * Empty text means that a parameter is not given: that is what an empty field holds. The target is relative to the
 * page, which a web server may offer below any path.
 */
function requestFor(id: OperationId, input: object = {}): ApiRequest {
  const request = requestOf(id, Object.fromEntries(Object.entries(input).filter(([, value]) => value !== '')));
  return { ...request, target: `.${request.target}` };
}

/** The address of a download or an event stream. */
export function urlOf<Id extends OperationId>(id: Id, ...[input]: InputArgument<Id>): string {
  return requestFor(id, input).target;
}

async function send({ method, target, body }: ApiRequest): Promise<[status: number, text: string]> {
  const headers: Record<string, string> = { 'x-requested-with': 'tidegate' };
  const csrf = me.get()?.csrf;
  if (csrf !== null && csrf !== undefined && method !== 'GET') headers['x-csrf-token'] = csrf;
  if (body !== undefined) headers['content-type'] = 'application/json';
  try {
    const response = await fetch(target, { method, headers, body, cache: 'no-store' });
    reachable.set(true);
    return [response.status, await response.text()];
  } catch {
    reachable.set(false);
    throw new ApiError(0, { message: t('The gateway cannot be reached.') });
  }
}

/** The operations that have a dry run. They change the configuration or the accounts, and go through lib/change.ts. */
export type ChangeId = { [Id in OperationId]: 'dry_run' extends keyof InputOf<Id> ? Id : never }[OperationId];
export type CallId = Exclude<OperationId, ChangeId>;

/** Throws ApiError. */
export function call<Id extends CallId>(id: Id, ...[input]: InputArgument<Id>): Promise<ReplyOf<Id>> {
  return exchange(id, input);
}

/** For call() and lib/change.ts. */
export async function exchange<Id extends OperationId>(id: Id, input: object = {}): Promise<ReplyOf<Id>> {
  const reply = readReply<Id>(...(await send(requestFor(id, input))));
  if (!id.startsWith('GET') && !id.endsWith('/test') && !('dry_run' in input)) changes.set(changes.get() + 1);
  if (!(reply instanceof ApiError)) return reply;
  if (reply.status === 401 && id !== 'POST /login') {
    lacksUser.set(reply.detail === PHRASES.firstUser);
    wantsToken.set(reply.detail === PHRASES.tokenNeeded);
    if (me.get() !== undefined) me.set(null);
  }
  throw reply;
}

/** Finds out who is logged in. */
export async function whoAmI(): Promise<void> {
  await followLoginLink();
  try {
    me.set((await call('GET /me')).data);
  } catch (error) {
    me.set(null);
    if (error instanceof ApiError && error.status !== 401) throw error;
  }
}

/** Where the system cannot name a caller's account, the start prints a link to "#/login/TOKEN". */
async function followLoginLink(): Promise<void> {
  const { page, rest: token } = place.get();
  if (page !== 'login') return;
  // The token must not stay in the browser's history.
  location.replace(hrefOf('overview'));
  // After a link of an earlier start, the page says who the user is instead.
  await login({ token }).catch(() => {});
}

export async function login(body: InputOf<'POST /login'>['body']): Promise<void> {
  const { data } = await call('POST /login', { body: { ...body, page: new URL('.', location.href).href } });
  left.set(false);
  lacksUser.set(false);
  me.set({ ...data, via: 'session' });
}

export async function logout(): Promise<void> {
  try {
    await call('POST /logout');
  } catch (error) {
    // After any other failure the session is still valid.
    if (!(error instanceof ApiError && error.status === 401)) throw error;
  }
  left.set(true);
  me.set(null);
}

/** The command that makes the first user. */
export const FIRST_USER = 'tidegate ctl user set admin --role admin --keep';

/** The error message, in the page's language. */
export function textOf(error: unknown): string {
  if (error instanceof ApiError && error.id !== undefined && error.id in ERRORS && language.get() === 'zh')
    return ERRORS[error.id] + (error.detail === undefined ? '' : `：${answerText(error.detail)}`);
  return answerText(error instanceof Error ? error.message : String(error));
}
