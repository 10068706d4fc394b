// Store status for REST and the console: size, free disk space, whether it accepts writes. Passed to admin/ by
// console.ts; computed on request. Reads the store's metrics, never its files.
import { dirname } from 'node:path';
import type { Metrics } from '../../core/base/metrics.ts';
import { maskUrl } from '../../core/base/net/url.ts';
import { roomIn } from '../../core/base/system/disk-room.ts';
import { WEARING_BYTES_A_DAY } from '../../core/store/journal/wear.ts';
import type { Json, JsonObject } from '../../tools/admin/admin.ts';
import type { PersistenceConfig } from '../config/config.ts';

/** Free bytes on a file's disk; null if unknown. */
function freeBytes(file: string): number | null {
  const room = roomIn(dirname(file));
  return Number.isFinite(room.freeBytes) ? room.freeBytes : null;
}

/** p50 and p99 of a histogram of seconds, in milliseconds; null without observations. */
function times(metrics: Metrics, name: string): { p50: Json; p99: Json } {
  const histogram = metrics.histogramOf(`tidegate_store_${name}_seconds`);
  if (histogram === undefined || histogram.count === 0) return { p50: null, p99: null };
  const most = histogram.bounds[histogram.bounds.length - 1];
  // Values above the last bound are clamped to it.
  const ms = (q: number): number => Math.min(histogram.quantile(q), most) * 1000;
  return { p50: ms(0.5), p99: ms(0.99) };
}

export function storeView(metrics: Metrics, config: PersistenceConfig): JsonObject {
  if (!config.enable) return { enable: false };
  const figure = (name: string): Json => metrics.value(`tidegate_store_${name}`) ?? null;
  const database = metrics.value('tidegate_store_database_bytes') ?? 0;
  const wal = metrics.value('tidegate_store_wal_bytes') ?? 0;
  const batch = times(metrics, 'batch');
  const commit = times(metrics, 'commit');
  return {
    enable: true,
    state: figure('failing') === 1 ? 'failing' : figure('ok') === 0 ? 'full' : 'ok',
    path: config.url === '' ? config.path : maskUrl(config.url),
    sync: config.sync,
    bytes: database + wal,
    database_bytes: database,
    unused_bytes: figure('free_bytes'),
    wal_bytes: wal,
    max_bytes: config.maxSize,
    free: config.url === '' ? freeBytes(config.path) : null,
    pending_bytes: figure('pending_bytes'),
    written_bytes: figure('written_bytes_total'),
    written_bytes_per_day: figure('written_per_day_bytes'),
    wears_flash: config.url === '' && Number(figure('written_per_day_bytes')) > WEARING_BYTES_A_DAY,
    batches: figure('batches_total'),
    failed_batches: figure('failed_batches_total'),
    events: figure('events_total'),
    elided: figure('elided_total'),
    batch_p50_ms: batch.p50,
    batch_p99_ms: batch.p99,
    fsync_p50_ms: commit.p50,
    fsync_p99_ms: commit.p99,
  };
}
