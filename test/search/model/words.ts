// Shorthand for hand-written scripts: the actions and logins of clients a and b.
import type { Action, Login, Step } from './script.ts';

export const SHARED = '$share/g/#';
export const a = (...actions: Action[]): Step => ({ do: 'send', actions });
export const b = (...actions: Action[]): Step => ({ do: 'send', client: 'b', actions });
export const loginA = (login: Login): Step => ({ do: 'connect', login });
export const loginB = (login: Login): Step => ({ do: 'connect', client: 'b', login });
export const subscribe = (filter = '#'): Action => ({ do: 'subscribe', filters: [{ filter, qos: 2 }] });
export const publish: Action = { do: 'publish' };
