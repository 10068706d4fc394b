// The keys of metrics (Prometheus on a separate port), with type, default and description. Data for schema.ts.

import { bindHostProblem } from '../values.ts';
import { ADDRESS, ordered, SERVERS } from './access.ts';
import { optional } from './blocks.ts';
import { text, word } from './keys.ts';
import { checkBind } from './listeners.ts';
import { ALWAYS } from './when.ts';

export const METRICS = optional(
  {
    bind: text({
      default: '127.0.0.1:9100',
      restart: true,
      text: 'Address and port.',
      check: checkBind,
      doubt: bindHostProblem,
      when: ALWAYS,
      access: ADDRESS,
    }),
    auth: word(['none', 'basic'], {
      default: 'none',
      restart: true,
      text: 'Authentication. basic: the credentials of http_server.',
      when: ALWAYS,
      access: ordered('basic', 'none'),
    }),
  },
  {
    unknown: 'error',
    text: 'Prometheus endpoint /metrics on a separate port. Off without this block.',
    access: SERVERS,
  },
);
