// The test files that take too long for `make test`. suites.ts reads these lists, and refuses a name without a file.

/** Each takes more than about 4 s of processor time. CI runs them. */
export const HEAVY: readonly string[] = [
  'test/auth/combinations.test.ts',
  'test/base/fair-backlog.test.ts',
  'test/bridge/mqtt/{line/line,recovery,window}.test.ts',
  'test/broker/{admission/serials,delivery/state-first,delivery/stored-queue,load}.test.ts',
  'test/broker/session/{absent,allocation,large,persistence,refusal}.test.ts',
  'test/cli/backup/{backup,restore}.test.ts',
  'test/config/{nanomq-databases,text/hocon,too-many}.test.ts',
  'test/docs/examples.test.ts',
  'test/e2e/{conversations,nng-backpressure,nng-stored,orderly-stop,overload}.test.ts',
  'test/gateway/absent-sessions.test.ts',
  'test/gateway/{cuts/drawn,probation,restarts,stalls/stalls,stalls/table,stalls/waiting,trials/model}.test.ts',
  'test/library/aedes/programs.test.ts',
  'test/library/nng/{close,programs,samples}.test.ts',
  'test/mistakes/silent-states.test.ts',
  'test/mqtt/codec/roundtrip.test.ts',
  'test/queue/{dispatcher,shelf,spare}.test.ts',
  'test/scripts/{make-options,mutate}.test.ts',
  'test/search/{chains/order,known/seeds,limits/idle-peers,limits/ledger,model/flows/flows,simulate/short}.test.ts',
  'test/store/{convert,damage,sqlite}.test.ts',
  'test/upgrade/data.test.ts',
  'test/upgrade/meters.test.ts',
];

/** The long suites that CI runs. They guard the main job and the hard promises, and have to fit into a few minutes. */
export const GATES: readonly string[] = [
  // No loss and no repeat.
  'test/e2e/bridge-defaults.test.ts',
  'test/e2e/{chaos,kill,nng-kill,nng-loss,nng-work-kill,local-analytics,pictures,uplinks}.test.ts',
  'test/search/{model/excuses,model/model,model/mosquitto,chains/chains,chains/refusals,places/places}.test.ts',
  'test/search/main-job/workers.test.ts',
  'test/bridge/mqtt/batches.test.ts',
  'test/queue/queue.test.ts',
  'test/search/{results/results,tables/tables,windows/windows,windows/held}.test.ts',
  'test/gateway/rule-promises.test.ts',
  'test/faults/libsql.test.ts',
  'test/gateway/{books,pairs,queues,reloads,stored-state}.test.ts',
  'test/search/releases/{bursts,storms}.test.ts',
  'test/search/remotes/remotes.test.ts',
  'test/search/defaults/defaults.test.ts',
  // Rights.
  'test/gateway/identity.test.ts',
  'test/config/import-safe.test.ts',
  'test/config/lock-logins.test.ts',
  'test/sites/{back,limits}.test.ts',
  // A box that answers.
  'test/sites/author.test.ts',
  'test/search/fuzz/targets.test.ts',
  // What users have stored and programmed.
  'test/upgrade/stored.test.ts',
  'test/admin/openapi/openapi.test.ts',
  'test/e2e/console-{controls,drops,logins,phone,queues,truth,work}.test.ts',
];

/** Floods, fault injection, model checks and browsers. Unless they are gates, only `make test-all` runs them. */
export const LONG: readonly string[] = [
  'test/search/churn/churn.test.ts',
  'test/cli/{backup/faults,store/store}.test.ts',
  'test/search/keys/sweep.test.ts',
  'test/docs/tours.test.ts',
  'test/e2e/{batches,proxy-topics,tls-scanner}.test.ts',
  'test/e2e/console{,-admin,-changes,-nginx,-operator,-past,-payloads,-rules,-sites,-sparkplug,-stalls}.test.ts',
  'test/e2e/console-{counts,one-way,setup,shapes}.test.ts',
  'test/e2e/move-in{,-bridge}.test.ts',
  'test/e2e/{rehearsal,standby}.test.ts',
  'test/faults/*.test.ts',
  'test/gateway/keys/keys.test.ts',
  'test/search/limits/{documents,floods,memory,time}.test.ts',
  'test/search/{chains/flapping,model/publishers/publishers}.test.ts',
  'test/mistakes/without-console.test.ts',
  'test/proxy/crowd.test.ts',
  'test/search/{simulate/simulation,strand/strand}.test.ts',
  'test/sites/{alike,brokers,commands,downgrade,hub,mixes,nat,patches,reports,starts,trials}.test.ts',
  'test/store/{ack-delay,libpq,open,postgres}.test.ts',
  'test/upgrade/backlog.test.ts',
];

/** Each of these installs or builds the whole product several times. `make tryinstall` runs them. */
export const RELEASE: readonly string[] = ['test/install/*.test.ts', 'test/scripts/reproduce.test.ts'];
