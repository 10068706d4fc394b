// The keys of http_server (console and REST API), with type, default and description. Data for schema.ts; to add a key,
// add a row here and its code name to HttpSettings of admin/, then run `make docs`. Keys shared with NanoMQ keep its
// names, units and meanings.

import { hostProblem } from '../values.ts';
import {
  ADDRESS,
  CLOSES,
  CREDENTIALS,
  HARMLESS,
  LOGINS,
  OPENS,
  OPTIONAL_CHECK,
  RESTRICTION,
  ROLE,
  restriction,
  SERVERS,
  USER_SOURCE,
} from './access.ts';
import { block, named, needless, needRestart, only, optional } from './blocks.ts';
import { flag, int, size, text, word } from './keys.ts';
import { TLS_SERVER } from './listeners.ts';
import { ALWAYS, anyOf, demanding, guarding, is, never } from './when.ts';

const ASKS_PASSWORD = guarding(
  anyOf('without auth_type = basic', [is('auth_type', 'basic'), is('metrics.auth', 'basic')]),
  'no_auth asks for no login, and jwt accepts only tokens',
);
const VERIFIES = demanding(
  is('verify_peer', true),
  'no client is asked for a certificate; write that, or remove this key',
);
const HTTPS_SERVER = {
  enable: flag({ default: true, text: 'Whether the server speaks HTTPS.', when: ALWAYS, access: CLOSES }),
  ...TLS_SERVER,
  crlfile: only(VERIFIES, TLS_SERVER.crlfile),
  fail_if_no_peer_cert: only(VERIFIES, TLS_SERVER.fail_if_no_peer_cert),
  alpn: only(never('here: the server speaks HTTP/1.1'), TLS_SERVER.alpn),
};

export const WEB_USER = block(
  {
    password: text({
      secret: true,
      text: 'Password: plain, or a hash made by tidegate passwd.',
      example: 'change-me',
      when: ALWAYS,
      access: CREDENTIALS,
    }),
    role: word(['viewer', 'operator', 'admin'], {
      default: 'viewer',
      text: 'viewer: read only. operator: also manage clients, messages and switches. admin: everything.',
      when: ALWAYS,
      access: ROLE,
    }),
    enable: flag({ default: true, text: 'Whether this user may log in.', when: ALWAYS, access: OPENS }),
  },
  { unknown: 'error', text: 'A user of the console and REST API.' },
);

function addressProblem(host: string): string | null {
  if (/^\d{2,}$/.test(host)) return 'this is a port, which belongs in http_server.port';
  return host === '*' || host === '' ? null : hostProblem(host);
}

export const HTTP_SERVER = optional(
  {
    ip_addr: text({
      default: '127.0.0.1',
      restart: true,
      text: 'Address to listen on. Without credentials, always loopback.',
      doubt: addressProblem,
      when: ALWAYS,
      access: ADDRESS,
    }),
    port: int({ default: 8081, max: 65535, restart: true, text: 'Port to listen on.', when: ALWAYS, access: ADDRESS }),
    username: text({
      default: null,
      text: 'User name for basic authentication.',
      example: 'admin',
      when: ASKS_PASSWORD,
      access: USER_SOURCE,
    }),
    password: text({
      default: null,
      secret: true,
      text: 'Password for basic authentication: plain, or a hash made by tidegate passwd.',
      example: 'change-me',
      when: ASKS_PASSWORD,
      access: USER_SOURCE,
    }),
    users: named(WEB_USER, {
      example: 'name',
      text: 'Further users of the console and REST API, each with a role.',
      when: ASKS_PASSWORD,
      access: LOGINS,
    }),
    auth_type: word(['basic', 'no_auth', 'jwt'], {
      default: 'basic',
      restart: true,
      text:
        'How requests are authenticated. With basic and no user, root and the account of the gateway are admins, ' +
        'and other local accounts viewers, but only while MQTT is open to them too. no_auth: all are admins.',
      when: ALWAYS,
      access: restriction((_, b) => b === 'no_auth'),
    }),
    jwt: optional(
      {
        public: optional(
          {
            keyfile: text({
              file: 'read',
              default: null,
              text: 'Public key for verifying tokens, PEM.',
              example: '/etc/tidegate/jwt.pub',
              when: ALWAYS,
            }),
          },
          { unknown: 'guard', text: 'The public key.' },
        ),
        private: needless('the gateway issues no tokens', 'block'),
        issuer: text({
          default: null,
          text: 'Required value of the claim iss.',
          example: 'https://id.example.org',
          when: ALWAYS,
          access: OPTIONAL_CHECK,
        }),
        audience: text({
          default: null,
          text: 'Value that the claim aud must contain. Absent = tokens with that claim are refused.',
          example: 'tidegate',
          when: ALWAYS,
          access: RESTRICTION,
        }),
      },
      { unknown: 'guard', text: 'For auth_type = jwt.', when: guarding(is('auth_type', 'jwt')) },
    ),
    parallel: needless('requests are limited by limit_conn', 'whole number'),
    limit_conn: int({
      default: 32,
      restart: true,
      text: 'Requests that are handled at the same time; further ones wait. 0 = no limit.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    max_body: size({
      default: '1MB',
      restart: true,
      text: 'Largest request body. 0 = no limit.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    last_values: size({
      default: '16MB',
      text: 'Memory for the last message of each topic, which operators can see. 0 = keep none.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    tls: optional(needRestart(HTTPS_SERVER), { unknown: 'error', text: 'Serve HTTPS.', access: OPTIONAL_CHECK }),
    enable: flag({ default: true, restart: true, text: 'Whether the HTTP server runs.', when: ALWAYS, access: OPENS }),
  },
  { unknown: 'guard', text: 'Web console and REST API. Off without this block.', access: SERVERS },
);
