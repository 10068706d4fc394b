// The test files that take too long for `make test`. suites.ts reads these lists, and refuses a name without a file.

/** Each takes more than about 4 s of processor time. CI runs them. */
export const HEAVY: readonly string[] = [
  'test/core/auth/combinations.test.ts',
  'test/features/uplinks/{line/line,recovery,window}.test.ts',
  'test/core/broker/{admission/serials,delivery/state-first,delivery/stored-queue}.test.ts',
  'test/core/broker/{session/absent,session/allocation,session/large,session/persistence,session/refusal}.test.ts',
  'test/gateway/config/text/hocon.test.ts',
  'test/docs/examples.test.ts',
  'test/e2e/{conversations,nng-backpressure,nng-last-frames,nng-stored,orderly-stop}.test.ts',
  'test/gateway/absent-sessions.test.ts',
  'test/features/tables/column-times.test.ts',
  'test/features/webhook/phone.test.ts',
  'test/gateway/{probation,restarts,stalls/peers,stalls/waiting}.test.ts',
  'test/tools/library/aedes/programs.test.ts',
  'test/tools/library/nng/programs.test.ts',
  'test/mistakes/silent-states.test.ts',
  'test/core/mqtt/codec/roundtrip.test.ts',
  'test/core/queue/{dispatcher,shelf,spare}.test.ts',
  'test/scripts/make-options.test.ts',
  'test/search/{chains/order,known/seeds,limits/idle-peers,model/flows/flows,simulate/short}.test.ts',
  'test/core/store/{convert,damage,sqlite}.test.ts',
  'test/upgrade/data.test.ts',
  'test/upgrade/held-values.test.ts',
  'test/upgrade/meters.test.ts',
];

/** The long suites that CI runs. They guard the main job and the promises. */
export const GATES: readonly string[] = [
  // No loss and no repeat.
  'test/e2e/bridge-defaults.test.ts',
  'test/e2e/{chaos,kill,nng-kill,nng-loss,nng-work-kill,local-analytics,pictures,uplinks}.test.ts',
  'test/search/{model/excuses,model/model,model/mosquitto,chains/chains,chains/refusals,places/places}.test.ts',
  'test/search/main-job/workers.test.ts',
  'test/features/uplinks/batches.test.ts',
  'test/core/queue/queue.test.ts',
  'test/search/{results/results,tables/tables,windows/windows,windows/held}.test.ts',
  'test/features/rules/rule-promises.test.ts',
  'test/faults/libsql.test.ts',
  'test/gateway/{books,pairs,queues,reloads,stored-state}.test.ts',
  'test/search/releases/storms.test.ts',
  'test/search/remotes/{remotes,values}.test.ts',
  'test/search/defaults/{defaults,flood}.test.ts',
  'test/features/tables/{influx-servers,mysql,sqlite-readers}.test.ts',
  // Rights.
  'test/gateway/identity.test.ts',
  'test/gateway/config/import-safe.test.ts',
  'test/gateway/config/lock-logins.test.ts',
  'test/features/sites/{back,limits}.test.ts',
  // A box that answers.
  'test/features/sites/author.test.ts',
  'test/search/fuzz/targets.test.ts',
  // What users have stored and programmed.
  'test/upgrade/{backlog,stored}.test.ts',
  'test/core/store/open.test.ts',
  'test/features/backup/{backup,faults,restore}.test.ts',
  'test/tools/cli/store/store.test.ts',
  'test/tools/admin/openapi/openapi.test.ts',
  'test/e2e/console-logins.test.ts',
];

/** Floods, fault injection, model checks and browsers. Unless they are gates, only `make test-all` runs them. */
export const LONG: readonly string[] = [
  'test/core/{base/fair-backlog,broker/load,outbound/device}.test.ts',
  'test/docs/{site-certificates,site-worker,whole-site}.test.ts',
  'test/e2e/{console-live,docs-site,recording-full}.test.ts',
  'test/gateway/{changes/model,config/schema/editors,config/too-many,dry-runs/drawn,stalls/stalls}.test.ts',
  'test/tools/{cli/doctor/uplinks,cli/init,cli/store/mosquitto-bridges,library/nng/samples}.test.ts',
  'test/e2e/samples.test.ts',
  'test/features/{aedes/redis,sites/exact}.test.ts',
  'test/gateway/stalls/table.test.ts',
  'test/search/limits/{ledger,turns}.test.ts',
  'test/tools/{cli/service,library/nng/close}.test.ts',
  'test/features/removed.test.ts',
  'test/search/churn/churn.test.ts',
  'test/e2e/console-{controls,drops,phone,queues,truth,work}.test.ts',
  'test/e2e/overload.test.ts',
  'test/features/tables/interval.test.ts',
  'test/gateway/{config/nanomq-databases,dry-runs/cuts,dry-runs/harm}.test.ts',
  'test/mistakes/troubleshooting.test.ts',
  'test/scripts/mutate.test.ts',
  'test/search/{observer/observer,releases/bursts}.test.ts',
  'test/search/keys/sweep.test.ts',
  'test/docs/tours.test.ts',
  'test/e2e/{batches,controller,proxy-topics,tls-scanner}.test.ts',
  'test/e2e/console{,-admin,-changes,-nginx,-operator,-past,-payloads,-rules,-sites,-sparkplug,-stalls}.test.ts',
  'test/e2e/console-{counts,one-way,results,setup,shapes,state}.test.ts',
  'test/e2e/move-in{,-bridge}.test.ts',
  'test/e2e/{rehearsal,standby}.test.ts',
  'test/faults/*.test.ts',
  'test/gateway/keys/keys.test.ts',
  'test/search/limits/{documents,floods,memory,time}.test.ts',
  'test/search/{chains/flapping,model/publishers/publishers}.test.ts',
  'test/mistakes/without-console.test.ts',
  'test/features/proxy/crowd.test.ts',
  'test/search/{simulate/simulation,strand/strand}.test.ts',
  'test/features/sites/{alike,brokers,commands,downgrade,hub,mixes,nat,patches,reports,starts,trials}.test.ts',
  'test/core/store/ack-delay.test.ts',
  'test/features/standby/{libpq,postgres}.test.ts',
];

/** Each of these installs or builds the whole product several times. `make tryinstall` runs them. */
export const RELEASE: readonly string[] = ['test/install/*.test.ts', 'test/scripts/reproduce.test.ts'];
