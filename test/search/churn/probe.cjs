// Loaded into the gateway under test (node --require): answers each connection to probe.sock with one Sample of
// sample.ts as JSON. Counts what the metrics cannot: timers and handles that do not keep the process alive.
const { createHook } = require('node:async_hooks');
const { readdirSync } = require('node:fs');
const { createServer } = require('node:net');
const { monitorEventLoopDelay } = require('node:perf_hooks');
const { getHeapStatistics } = require('node:v8');
const { isMainThread } = require('node:worker_threads');

/** Speed of the process's clock. Delays are reported in real time. */
const SPEED = Number(process.env.FAKETIME?.split('x')[1] ?? 1);
const RESOLUTION_MS = Math.round(20 * SPEED);
/** Async ids of active timers. */
const timers = new Set();
let hours = 0;

function measure(delay) {
  const late = (percent) => Math.max(0, delay.percentile(percent) / 1e6 - RESOLUTION_MS) / SPEED;
  const residentBytes = process.memoryUsage.rss();
  // Twice: the memory of buffers is freed in the background, until the next collection begins.
  gc();
  gc();
  const heap = getHeapStatistics();
  const { user, system } = process.cpuUsage();
  return {
    heapBytes: heap.used_heap_size,
    externalBytes: heap.external_memory,
    residentBytes,
    descriptors: readdirSync('/dev/fd').length,
    handles: process.report.getReport().libuv.length,
    timers: timers.size,
    delayMs: late(50),
    delayP99Ms: late(99),
    hours,
    processorMs: (user + system) / 1000,
  };
}

if (isMainThread) {
  createHook({
    init: (id, type) => type === 'Timeout' && timers.add(id),
    destroy: (id) => timers.delete(id),
  }).enable();
  setInterval(() => hours++, 3_600_000).unref();
  process.report.excludeNetwork = true;
  const delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  delay.enable();
  const server = createServer((socket) => {
    socket.end(JSON.stringify(measure(delay)));
    // Do not count the measurement itself as event loop delay.
    delay.reset();
  });
  server.listen('probe.sock').unref();
}
