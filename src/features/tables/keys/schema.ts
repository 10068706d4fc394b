// The keys of tables.<name>, with type, default and description. Data for config/schema/schema.ts; to add a key, add a
// row here, then run `make docs`.
import { databaseUrlProblem } from '../../../core/base/net/database-url.ts';
import { isInfluxUrl } from '../../../core/base/net/influx-url.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import { HARMLESS } from '../../../gateway/config/schema/access.ts';
import { block, named, only, optional, optionalList } from '../../../gateway/config/schema/blocks.ts';
import { duration, flag, int, masked, text } from '../../../gateway/config/schema/keys.ts';
import { TLS_CLIENT } from '../../../gateway/config/schema/listeners.ts';
import { QUEUE } from '../../../gateway/config/schema/queue.ts';
import { ALWAYS, is, isSet, isUnset, where } from '../../../gateway/config/schema/when.ts';
import { MAX_KEEP_MS } from '../../recording/keys.ts';

const WITH_SERVER = isSet('url');
const WITH_INFLUX = where<string>('url', 'without a url that begins with http:// or https://', isInfluxUrl);
const COLUMN = text({ text: 'Name of a column.' });
const VERIFIES = is('verify_peer', true);

export const TABLE = block(
  {
    path: text({
      file: 'store',
      default: '',
      text: 'SQLite file. It is created with its folder, and several tables may share it.',
      example: 'data/readings.db',
      when: ALWAYS,
    }),
    url: masked(
      maskUrl,
      text({
        default: '',
        check: (url) => (url === '' ? null : databaseUrlProblem(url)),
        text:
          'A server instead of a file: postgres://user@host/database, mysql:// for MySQL and MariaDB, ' +
          'or the write URL of InfluxDB, which ends in /write?db=NAME or the like.',
        when: ALWAYS,
      }),
    ),
    table: text({
      default: null,
      text:
        'Name of the table; on an SQL server also schema.table, and in InfluxDB the measurement. ' +
        'Absent = the name of this block.',
      example: 'readings',
      when: ALWAYS,
    }),
    key: optionalList(COLUMN, {
      single: true,
      text:
        'Columns that identify a row. The table then keeps only the newest row for each key. ' +
        'Absent = it keeps every row.',
      example: ['device'],
      when: ALWAYS,
    }),
    tags: optionalList(COLUMN, {
      single: true,
      text: 'Columns that become tags in InfluxDB; all others become fields. Required there, even if it is empty.',
      example: ['device'],
      when: WITH_INFLUX,
    }),
    password: text({
      default: null,
      secret: true,
      text: 'Password for url. For InfluxDB without a user, the token.',
      example: 'change-me',
      when: [WITH_SERVER, isUnset('password_file')],
    }),
    password_file: text({
      file: 'sent',
      default: null,
      text: 'File with that password; read for each connection.',
      example: '/etc/tidegate/database.password',
      when: WITH_SERVER,
    }),
    ssl: optional(
      {
        enable: flag({ default: true, text: 'Whether TLS is required.', when: ALWAYS }),
        cacertfile: only(VERIFIES, TLS_CLIENT.ca),
        certfile: TLS_CLIENT.cert,
        keyfile: TLS_CLIENT.key,
        key_password: only(isSet('keyfile'), TLS_CLIENT.key_password),
        verify_peer: TLS_CLIENT.verify,
      },
      {
        unknown: 'error',
        text: 'Requires and verifies TLS. Without this block, TLS is used if the server offers it.',
        when: WITH_SERVER,
      },
    ),
    commit_interval: duration({
      default: null,
      unit: 'ms',
      max: 3_600_000,
      text:
        'The rows of this time share one commit. Absent = 100ms, but with a store, an SQLite file commits just ' +
        'before persistence.ack_delay would end for one of its rows, and within a second.',
      example: '5s',
      when: ALWAYS,
    }),
    keep: duration({
      default: '0',
      max: MAX_KEEP_MS,
      // Read as seconds, a forgotten "d" would empty the table.
      needsUnit: true,
      isRetention: true,
      text: 'Age at which rows are deleted, with a unit, such as 30 minutes, 90 days or 6 months. 0 = no limit.',
      example: '90d',
      when: ALWAYS,
    }),
    keep_rows: int({
      default: 0,
      text: 'Older rows beyond this number are deleted. 0 = all are kept.',
      example: 10_000_000,
      when: ALWAYS,
    }),
    queue: QUEUE,
  },
  { unknown: 'error', text: 'One table.' },
);

export const TABLES = named(TABLE, {
  text: 'Tables of a database, which rules fill with to_table.',
  example: 'readings',
  access: HARMLESS,
});
