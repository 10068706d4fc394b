// The keys of persistence, with type, default and description. Data for schema.ts; to add a key, add a row here and its
// code name to the options of store/journal/options.ts, then run `make docs`.

import { parsePostgresUrl } from '../../../core/base/net/postgres-url.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import { STORE_LOCATION } from './access.ts';
import { addition, block, withAccess } from './blocks.ts';
import { duration, flag, masked, size, text, word } from './keys.ts';
import { ALWAYS, demanding, is, isSet, isUnset, WITH_STORE } from './when.ts';

function checkUrl(url: string): string | null {
  const parsed = url === '' ? null : parsePostgresUrl(url);
  return typeof parsed === 'string' ? parsed : null;
}

function checkName(name: string): string | null {
  return /^[\p{L}\p{N}._-]{1,100}$/u.test(name)
    ? null
    : 'up to 100 letters, digits, dots, dashes and underscores expected';
}

const NO_STORE = 'nothing would be stored; add path = "data/tidegate.db", or write enable = false';

export const PERSISTENCE = block(
  {
    enable: flag({
      default: null,
      restart: true,
      text: 'Whether persistence is on. Absent = on if path or url is set.',
      example: true,
      when: ALWAYS,
    }),
    path: text({
      file: 'store',
      default: '',
      restart: true,
      text: 'Database file; its folder is created. Setting it turns persistence on.',
      when: ALWAYS,
      access: STORE_LOCATION,
    }),
    url: withAccess(
      STORE_LOCATION,
      masked(
        maskUrl,
        text({
          default: '',
          restart: true,
          check: checkUrl,
          text:
            'PostgreSQL instead of a file, for a standby: postgres://user@host1,host2/database?sslmode=verify-full. ' +
            'Setting it turns persistence on; path then only places the files of this machine.',
          when: ALWAYS,
        }),
      ),
    ),
    password_file: text({
      file: 'sent',
      default: null,
      restart: true,
      text: 'File with the password for url; read for each connection.',
      example: '/etc/tidegate/postgres.password',
      when: isSet('url'),
    }),
    broker: text({
      default: 'default',
      restart: true,
      check: checkName,
      text: 'Name of the broker in PostgreSQL. Gateways with the same name stand by for each other.',
      when: isSet('url'),
    }),
    node: text({
      default: '',
      restart: true,
      check: (name) => (name === '' ? null : checkName(name)),
      text: 'Name of this gateway among those of its broker. Empty = the host name.',
      when: isSet('url'),
    }),
    lease: duration({
      default: '10s',
      unit: 's',
      min: 1000,
      restart: true,
      text: 'How long a standby waits for a silent owner before it takes over.',
      when: isSet('url'),
    }),
    sync: word(['ack', 'interval', 'off'], {
      default: 'ack',
      restart: true,
      text:
        'When data is synced to disk. ack: before a message is acknowledged. ' +
        'interval: at least once per interval. off: when the operating system decides.',
      when: ALWAYS,
    }),
    ack_delay: duration({
      default: '250ms',
      unit: 'ms',
      max: 10_000,
      restart: true,
      text:
        'With sync = ack: the longest that an acknowledgement waits for the receivers or for a shared commit, ' +
        'which spares flash memory. Deliveries are not delayed. A publisher that waits for each acknowledgement ' +
        'loses up to this much time in each burst. 0 = commit at once.',
      when: is('sync', 'ack'),
    }),
    commit_gap: addition(
      duration({
        default: '0',
        unit: 'ms',
        max: 1000,
        restart: true,
        text:
          'With sync = ack: the least time between two commits, which spares flash memory if many devices wait for ' +
          'each acknowledgement. Such a device can then send only one message in this time. 0 = none.',
        when: is('sync', 'ack'),
      }),
    ),
    interval: duration({
      default: '100ms',
      unit: 'ms',
      min: 1,
      restart: true,
      text: 'Interval for sync = interval.',
      when: is('sync', 'interval'),
    }),
    max_size: size({
      default: '1GB',
      restart: true,
      text:
        'Maximum size of the database; ' +
        'beyond it, QoS 1 and 2 publishes to persistent sessions are refused. 0 = no limit.',
      when: ALWAYS,
    }),
    on_corrupt: word(['start', 'stop'], {
      default: 'start',
      restart: true,
      text: 'Reaction to a damaged database. start: set it aside and start with an empty one. stop: do not start.',
      when: isUnset('url'),
    }),
  },
  {
    unknown: 'error',
    text: 'Storage for sessions, queued and retained messages across restarts.',
    when: demanding(WITH_STORE, NO_STORE),
  },
);
