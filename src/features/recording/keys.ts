// The keys of record (message recording), with type, default and description. Data for config/schema/schema.ts; to add
// a key, add a row here, use it in part/archive.ts and run `make docs`.

import type { PersistenceConfig } from '../../gateway/config/config.ts';
import { block, list } from '../../gateway/config/schema/blocks.ts';
import { type Effective, effective } from '../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../gateway/config/schema/key.ts';
import { duration, size, text } from '../../gateway/config/schema/keys.ts';
import type { CheckedRoot } from '../../gateway/config/schema/schema.ts';
import { ALWAYS, anyOf, isSet } from '../../gateway/config/schema/when.ts';
import type { Sink } from '../../gateway/config/sink.ts';
import { checkTopicFilter } from '../../gateway/config/values.ts';

/** Ten years. */
export const MAX_KEEP_MS = 3660 * 24 * 3_600_000;

/** The console keeps its history in the same file, and shows what was recorded earlier. */
const RECORDS = anyOf('without record.topics', [isSet('topics'), isSet('http_server.enable')]);

export const RECORD = block(
  {
    topics: list(text({ text: 'Topic filter.', check: checkTopicFilter }), {
      single: true,
      text: 'Topic filters of the messages that are recorded. Empty = nothing is recorded.',
      example: ['plant/#'],
      when: ALWAYS,
    }),
    keep: duration({
      default: '7d',
      max: MAX_KEEP_MS,
      isRetention: true,
      text: 'Age at which recorded messages are deleted, such as 30 minutes, 7 days or 6 months. 0 = no limit.',
      when: RECORDS,
    }),
    max_size: size({
      default: '1GB',
      text: 'Maximum size of the file in use; beyond it, the oldest recorded messages are deleted. 0 = no limit.',
      when: RECORDS,
    }),
    path: text({
      file: 'store',
      default: '',
      restart: true,
      text: 'File of the recording. Empty = next to the persistence database, with -archive in its name.',
      when: RECORDS,
    }),
  },
  { unknown: 'error', text: 'Recording of messages for later queries, export and replay: docs/features/recording.md.' },
);

/** Which messages are recorded and where history is stored; path "" = next to the persistence database, if any. */
export type RecordConfig = Effective<ValueOf<typeof RECORD>>;

export function buildRecord(root: CheckedRoot, persistence: PersistenceConfig, sink: Sink): RecordConfig {
  const { topics, path } = root.record;
  if (topics.length > 0 && path === '' && !persistence.enable)
    sink.refuse(root.record, 'path', 'is missing: without persistence.path there is no folder for the recording');
  if (path !== '' && path === persistence.path) sink.refuse(root.record, 'path', 'is the persistence database');
  return effective(RECORD, root.record);
}
