// The test files that `make test` leaves to `make test-all`: floods, fault injection, model checks, browsers.
// A file belongs here if it takes more than about 10 s of processor time. Read by vitest.config.ts.

export const LONG: readonly string[] = [
  'test/bridge/mqtt/batches.test.ts',
  'test/churn/churn.test.ts',
  'test/config/effects/sweep.test.ts',
  'test/config/import-safe.test.ts',
  'test/admin/openapi/openapi.test.ts',
  'test/docs/tours.test.ts',
  'test/e2e/{chaos,kill,nng-kill,nng-loss,nng-work-kill,local-analytics,proxy-topics,tls-scanner}.test.ts',
  'test/e2e/console{,-admin,-changes,-drops,-operator,-past,-queues,-sites,-sparkplug}.test.ts',
  'test/e2e/move-in{,-bridge}.test.ts',
  'test/e2e/{batches,pictures,uplinks}.test.ts',
  'test/e2e/{rehearsal,standby}.test.ts',
  'test/faults/*.test.ts',
  'test/fuzz/targets.test.ts',
  'test/gateway/identity.test.ts',
  'test/gateway/keys/keys.test.ts',
  'test/gateway/{books,pairs,queues,reloads}.test.ts',
  'test/limits/{documents,floods,memory,time}.test.ts',
  'test/model/{model,mosquitto}.test.ts',
  'test/model/{chains/chains,chains/flapping,chains/refusals,publishers/publishers}.test.ts',
  'test/proxy/crowd.test.ts',
  'test/sites/{alike,brokers,commands,hub,limits,mixes,nat,patches,reports,starts,strand,trials}.test.ts',
  'test/sites/{back,downgrade}.test.ts',
  'test/upgrade/{backlog,stored}.test.ts',
  'test/store/{ack-delay,libpq,postgres}.test.ts',
  'test/cli/store/store.test.ts',
  'test/gateway/stored-state.test.ts',
  'test/queue/queue.test.ts',
  'test/queue/simulation/simulation.test.ts',
  'test/store/open.test.ts',
];

/** Each of these installs or builds the whole product several times. `make tryinstall` runs them. */
export const RELEASE: readonly string[] = ['test/install/*.test.ts', 'test/scripts/reproduce.test.ts'];
