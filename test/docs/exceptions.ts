/** The code blocks that a test cannot run as they stand, each with the reason. */

export interface Exception {
  readonly file: string;
  /** Stands for every block of the file that begins like this. There must be at least one. */
  readonly begins: string;
  readonly reason: string;
}

/** One reason for several blocks of one file. */
function all(file: string, reason: string, begins: readonly string[]): readonly Exception[] {
  return begins.map((text) => ({ file, begins: text, reason }));
}

const OWN_PACKAGES = "installs packages, or starts what this test starts by itself";
const LONG_RUN = "takes minutes to hours; .ci/run runs these programs for a shorter time";

export const EXCEPTIONS: readonly Exception[] = [
  ...all("README.md", OWN_PACKAGES, ["npm install && npm start", "npm install && npm test"]),
  ...all(
    "examples/kubernetes/README.md",
    "there is no Kubernetes here; the manifests are tested by test/examples",
    ["kubectl "],
  ),
  ...all("examples/load-balancer/README.md", "test/examples run these files in the real nginx and HAProxy", [
    "npm start -- --writes forward",
    "mkdir -p ./nginx",
  ]),
  ...all("docs/how-to/page-views.md", "test/dashboard/foreign-page.test.ts runs such a page in Chromium", [
    "<script>",
  ]),
  ...all(
    "docs/how-to/sharding.md",
    "needs two clusters and two proxies; test/examples/sharding.test.ts runs them",
    ["apt-get install haproxy", "raftally backup a.backup"],
  ),
  ...all("docs/testing/chaos.md", LONG_RUN, ["npm run chaos"]),
  ...all("docs/testing/checkers.md", "needs a recorded history; test/chaos check the checkers", [
    "node chaos/check.ts",
  ]),
  ...all("docs/testing/fuzz.md", LONG_RUN, ["npm run fuzz"]),
  ...all("docs/testing/mutants.md", LONG_RUN, ["npm run mutants"]),
  ...all("docs/testing/power-loss.md", LONG_RUN, ["npm run chaos"]),
  ...all("docs/testing/simulator.md", LONG_RUN, ["npm run sim", "        ms │ n1"]),
  ...all("docs/operations.md", "a fragment, for machines that have it", [
    "raftally serve … --dial",
    "raftally serve --autoremove-after",
    "systemctl restart raftally",
  ]),
  ...all(
    "docs/machines.md",
    "changes the machine; test/examples/systemd.test.ts checks the unit and its settings",
    ["npm install --global", "systemctl daemon-reload", "raftally member remove", "set -a", "install -d"],
  ),
  ...all("docs/moving.md", "needs another database; test/cli/import-redis.test.ts copies from a real Redis", [
    "raftally import redis://",
    "psql --csv",
  ]),
  ...all("docs/https.md", "needs certificates; test/cli/https.test.ts changes such a cluster", [
    "raftally serve …",
  ]),
  ...all("docs/machines.md", "there is no Docker engine here", ['echo "RAFTALLY_SECRET=']),
  ...all(
    "docs/operations.md",
    "needs a bug; test/e2e/skip-entry.test.ts injects one and follows the runbook",
    ["log entry 5120", "raftally skip-entry"],
  ),
  ...all("docs/operations.md", "needs URLs that do not work; test/cli/one-address.test.ts runs it", [
    "$ raftally status --url http://127.0.0.1:4000",
  ]),
  ...all("docs/operations.md", "has no end; test/cli/scheduled-backups.test.ts runs it", [
    "raftally backup /var/backups/raftally --every",
  ]),
  ...all("docs/operations.md", "test/node/notices.test.ts holds the sentence", [
    "2026-11-21 07:51:33.263 warn",
  ]),
  ...all("docs/api.md", "has no end; test/api/watch and test/api/events hold what it sends", [
    "curl -N 'http://127.0.0.1:4000/v1/watch",
    "curl -N http://127.0.0.1:4000/v1/cluster/events",
  ]),
];

/**
 * Blocks of docs/operations.md that need several machines or a certain history. runbook.test.ts plays them in an order that
 * suits a cluster. Each is named by a text that no other block has.
 */
export const PLAYED: readonly string[] = [
  "$ raftally member list\nmember  role          reached  holds  url                   peer address\nn1      voter         yes         10",
  "$ raftally status\n",
  "raftally doctor --url http://10.0.0.1:4000\nraftally doctor --data",
  "$ raftally doctor --url http://10.0.0.2:4000",
  "raftally serve --id n4 --join 10.0.0.1:4100,10.0.0.2:4100 --join-as voter",
  "info  n4 waits until somebody adds it",
  "$ raftally member add http://10.0.0.4:4000",
  "$ raftally member promote n4 --dry-run",
  "5 voters, 2 may fail.",
  "raftally: n4 cannot join",
  "$ raftally member remove n5",
  "raftally: n5 was removed from its cluster",
  "$ raftally member remove n3",
  "raftally: log/00000000000000000001.wal",
  "\nraftally serve --id n6",
  "waiting for n6 to join",
  "raftally: /var/lib/raftally was wiped",
  "raftally: the data directory /var/lib/raftally holds no node",
  "raftally serve --id n3 --cluster-id shop",
  "n3      voter         yes         25",
  "$ raftally status --url http://10.0.9.3:4000",
  "raftally recover --data /var/lib/raftally",
  "/var/lib/raftally is the data directory of n3",
  "/var/lib/raftally: cluster recovered-",
  "\nraftally backup counts-$(date +%F).backup",
  "$ raftally backup counts-$(date +%F).backup",
  "$ raftally restore",
  "raftally: bad.backup is damaged",
  "$ raftally rolling-restart",
  "$ raftally member transfer",
  "$ raftally local",
  "$ curl -s -D - -X POST http://10.0.0.2:4000",
];

export const RUNBOOK = "docs/operations.md";

/** Whether a block is the one that this entry of {@link PLAYED} names. */
export function isPlayed(
  { file, text }: { readonly file: string; readonly text: string },
  part: string,
): boolean {
  return file === RUNBOOK && `\n${text}\n`.includes(part);
}

/** Blocks that run until they are stopped. They continue in the background when their output matches `until`. */
export interface Endless {
  readonly file: string;
  readonly begins: string;
  readonly until: RegExp;
}

export const ENDLESS: readonly Endless[] = [
  {
    file: "docs/operations.md",
    begins: "export RAFTALLY_SECRET=$(node -p",
    until: /caught up|learner|joined|waits/,
  },
];

/** Languages of blocks that are only there to be read. */
export const LOOKED_AT: Readonly<Record<string, string>> = {
  mermaid: "a drawing",
  text: "an excerpt of an output, which the tests of that program check",
};
