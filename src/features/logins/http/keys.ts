// The keys of auth.http_auth, with type, default and description. Data for config/schema/auth.ts.

import { maskUrl } from '../../../core/base/net/url.ts';
import { HARMLESS, OPTIONAL_CHECK, ordered, restriction, USER_SOURCE } from '../../../gateway/config/schema/access.ts';
import { ignored, optional, pairs } from '../../../gateway/config/schema/blocks.ts';
import { duration, flag, int, masked, text, word } from '../../../gateway/config/schema/keys.ts';
import { SECRET_HEADER } from '../../../gateway/config/schema/listeners.ts';
import { PROXY_URL } from '../../../gateway/config/schema/outbound.ts';
import { ALWAYS, demanding, isSet } from '../../../gateway/config/schema/when.ts';
import { isTree, type TreeValue } from '../../../gateway/config/tree.ts';
import { urlHostProblem } from '../../../gateway/config/values.ts';

const HTTP_REQUEST = {
  url: masked(
    maskUrl,
    text({
      text: 'Address of the service.',
      example: 'http://127.0.0.1:8080/mqtt/auth',
      doubt: urlHostProblem,
      when: ALWAYS,
    }),
  ),
  method: word(['post', 'get'], {
    default: 'post',
    text: 'HTTP method. post sends the parameters in the body, get in the URL.',
    when: ALWAYS,
  }),
  headers: pairs({
    secret: SECRET_HEADER,
    text: 'Headers to send.',
    example: { 'content-type': 'application/x-www-form-urlencoded' },
    when: ALWAYS,
  }),
  params: pairs({
    text:
      'Parameters to send: %u username, %c client id, %a address, %P password, %p port, ' +
      '%C and %d subject of the certificate, %t topic, %m mountpoint, %A action, %r protocol.',
    example: { clientid: '%c', username: '%u', password: '%P' },
    notation: { fills: ['%c'] },
    when: ALWAYS,
  }),
  ssl: ignored('TLS settings of this request have no effect', 'block'),
};

/** Whether the service is asked only about clients that nothing else admits. */
function onlyAddsUsers(service: TreeValue): boolean {
  return isTree(service) && service.ask !== 'all' && service.acl_req === null;
}

export const HTTP_AUTH = optional(
  {
    enable: flag({ default: true, text: 'Whether the service is used.', when: ALWAYS }),
    ask: word(['unknown', 'all'], {
      default: null,
      example: 'all',
      text:
        'Which clients auth_req decides on. unknown: those that no other source of users and no allow_anonymous ' +
        'admits. all: every client, after those checks, as in NanoMQ. Absent = unknown; in a nanomq.conf, all.',
      when: isSet('auth_req'),
      access: ordered('all', null, 'unknown'),
    }),
    timeout: duration({
      default: '5s',
      min: 1,
      text: 'Time allowed for an answer; without one the client is refused.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    connect_timeout: duration({
      default: '5s',
      min: 1,
      text: 'Time allowed to connect to the service.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    pool_size: int({
      default: 32,
      min: 1,
      max: 1024,
      text: 'Maximum number of concurrent requests.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    cache_ttl: duration({ default: '0s', text: 'How long permission answers are cached. 0 = no cache.', when: ALWAYS }),
    proxy_url: PROXY_URL,
    auth_req: optional(HTTP_REQUEST, {
      unknown: 'error',
      text: 'Request sent at CONNECT; status 200 accepts the client.',
    }),
    super_req: optional(HTTP_REQUEST, {
      unknown: 'error',
      text: 'Request sent at CONNECT; status 200 allows everything that acl_req would check.',
      when: demanding(
        isSet('acl_req'),
        'every client could publish and subscribe, and in NanoMQ only superusers; add acl_req, or remove this block',
      ),
      access: restriction((a) => a === null),
    }),
    acl_req: optional(HTTP_REQUEST, {
      unknown: 'error',
      text: 'Request sent for a publish or subscribe; status 200 allows it.',
      access: OPTIONAL_CHECK,
    }),
  },
  {
    unknown: 'error',
    text: 'Authentication and permissions from an HTTP service.',
    access: { ...USER_SOURCE, within: (a, b) => a === null && onlyAddsUsers(b) },
  },
);
