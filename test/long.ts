// The test files that `make test` leaves to `make test-all`: floods, fault injection, model checks, browsers, installs.
// A file belongs here if it takes more than about 10 s of processor time. Read by vitest.config.ts.

export const LONG: readonly string[] = [
  'test/churn/churn.test.ts',
  'test/config/import-safe.test.ts',
  'test/admin/openapi/openapi.test.ts',
  'test/docs/tours.test.ts',
  'test/e2e/{chaos,kill,nng-kill,nng-loss,nng-work-kill,local-analytics,proxy-topics,tls-scanner}.test.ts',
  'test/e2e/console{,-admin,-changes,-drops,-operator,-past,-queues,-sparkplug}.test.ts',
  'test/e2e/move-in{,-bridge}.test.ts',
  'test/e2e/uplinks.test.ts',
  'test/e2e/{rehearsal,standby}.test.ts',
  'test/faults/*.test.ts',
  'test/fuzz/targets.test.ts',
  'test/gateway/identity.test.ts',
  'test/gateway/keys/keys.test.ts',
  'test/gateway/{books,pairs,queues,reloads}.test.ts',
  'test/install/*.test.ts',
  'test/limits/{documents,floods,memory,time}.test.ts',
  'test/model/{model,mosquitto}.test.ts',
  'test/proxy/crowd.test.ts',
  'test/scripts/reproduce.test.ts',
  'test/upgrade/{backlog,stored}.test.ts',
  'test/store/{ack-delay,libpq,postgres}.test.ts',
];
