/**
 * Assigns the test files to the vitest projects `quick`, `slow`, `long` and `standard`. A file that matches no list below
 * belongs to `standard`, so every file is in exactly one project.
 */

export const TEST_FILES = "test/**/*.test.ts";

/** Installed packages can contain files that match {@link TEST_FILES}. */
export const INSTALLED = "test/**/node_modules/**";

/** Files for `npm run quick`. They start no process or thread and write to no disk. */
export const QUICK: readonly string[] = [
  "test/{access,api,base,client,counter,doctor,legacy-forwarding,mutants,node,paper,raft,resp,service,transport}/*.test.ts",
  "test/chaos/checkers/{anomalies,verdicts,witness}.test.ts",
  "test/cli/{help,member,operations}.test.ts",
  "test/cli-shared/{discovery,membership}.test.ts",
  "test/dashboard/{*model,lanes,scene,verdict*}.test.ts",
  "test/store/{flush-schedule,recover,scan,wal,wal-damage,wal-found,wal-retained,wal-preallocation,wal-shape}.test.ts",
];

/** Files that match {@link QUICK} but use processes, threads or disks. */
export const NOT_QUICK: readonly string[] = [
  "test/access/file-modes.test.ts",
  "test/api/{*cluster,docs,openapi,page,zod-loading}.test.ts",
  "test/client/{browser,combine-real,package,real-node}.test.ts",
  "test/counter/releases.test.ts",
  "test/node/*.integration.test.ts",
  "test/resp/{*clients,every-node,follower,like-redis,script-cluster,unauthenticated}.test.ts",
  "test/transport/{detours,encryption,open,snapshots}.test.ts",
];

/** Files that every run of CI has, and that `npm test` leaves out. A file that also matches {@link LONG} is long. */
export const SLOW: readonly string[] = [
  // Clusters and processes that run in real time.
  "test/{e2e/*,docs/code-blocks}.test.ts",
  "test/api/*cluster.test.ts",
  "test/testing/*.test.ts",
  "test/node/*.integration.test.ts",
  "test/cli/{far-expiries,launcher,program}.test.ts",
  "test/{client/browser,import/import-redis}.test.ts",
  // Comparisons with the releases.
  "test/{counter/releases,store/differential,store/upgrade}.test.ts",
  // Whole runs of the simulator and the fuzzer.
  "test/sim/{corpus,faults,filling-disks,small-values}.test.ts",
  "test/fuzz/{extreme-values,fuzz}.test.ts",
];

/** Files that CI runs in rotation. To mark a single test as long, call `requires(context, "patience")` in it. */
export const LONG: readonly string[] = [
  // Tests of the test tools and of the benchmark.
  "test/bench/{command,load,real,rows,rows-slow,rows-writers,scale-*}.test.ts",
  "test/chaos/{broken-products,faulty,network,slow-disks}.test.ts",
  "test/chaos/checkers/{commands,exactness}.test.ts",
  "test/chaos/shim/*.test.ts",
  "test/fuzz/fuzzer.test.ts",
  "test/sim/tool/{broken-product,ladder,shrink}.test.ts",
  // Tests with other programs or with older releases.
  "test/dashboard/access.test.ts",
  "test/dashboard/{limits,operations}.test.ts",
  "test/e2e/{billing-upgrade,forwarding-upgrade,full-disk,mixed-versions,oldest-node,small-values-upgrade,upgrade}.test.ts",
  "test/examples/{gateways,kubernetes-life,llm-gateway,load-balancer,redis-balancer,sharding,systemd,systemd-life}.test.ts",
  "test/e2e/{clock-reset,limits,restored-revisions}.test.ts",
  "test/node/handover-mixed.integration.test.ts",
  "test/prometheus/*.test.ts",
  "test/store/differential-long.test.ts",
  "test/resp/*clients.test.ts",
  // Tests that start a cluster of processes for each case.
  "test/dashboard/{counter-page,counters-deployed}.test.ts",
  "test/e2e/revocation.test.ts",
  "test/cli/{doctor-real,growing,package,saving}.test.ts",
  "test/local/{cluster,local,rolling-restart}.test.ts",
  "test/docs/{migrate-from-redis,runbook}.test.ts",
  "test/cli/{access,doctor,export-holds,https,request}.test.ts",
  "test/import/{import,import-kinds}.test.ts",
  "test/server/{scheduled-backups,serve,serve-log}.test.ts",
  "test/{access/file-modes,client/package,client/real-node,client-threads/threads,node/divergence.integration}.test.ts",
  "test/resp/{every-node,follower,like-redis,script-cluster}.test.ts",
  // Tests that start a worker thread or a process for each case.
  "test/store/*crash.test.ts",
  "test/store/{open,recovery,restore,snapshot-receive,snapshot-store,state-flush,state-scans,state-store}.test.ts",
  // Further runs of the simulator.
  "test/sim/{determinism,failover}.test.ts",
];
