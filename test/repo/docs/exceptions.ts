/** The code blocks that need special treatment. A block that no test can run is marked in its document (see blocks.ts). */

/**
 * Blocks of the operators' pages that need several machines or a certain history. runbook.long.test.ts plays them in an order that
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
  "raftally member replace n2 n6",
  "replacing n2 with n6",
  "raftally: /var/lib/raftally was wiped",
  "raftally: the data directory /var/lib/raftally holds no node",
  "raftally serve --id n3 --cluster-id shop",
  "n3      voter         yes         25",
  "$ raftally status --url http://10.0.9.3:4000",
  "raftally recover --data /var/lib/raftally",
  "/var/lib/raftally is the data directory of n3",
  "/var/lib/raftally: cluster recovered-",
  "$ raftally backup counts-$(date +%F).backup",
  "$ raftally restore",
  "raftally: bad.backup is damaged",
  "raftally resume --yes",
  "$ raftally rolling-restart",
  "$ raftally member transfer",
  "$ raftally local",
  "$ curl -s -D - -X POST http://10.0.0.2:4000",
];

const RUNBOOKS = /^docs\/(?:operations\/|reference\/backups\.md$)/;

/** Whether a block is the one that this entry of {@link PLAYED} names. */
export function isPlayed(
  { file, text }: { readonly file: string; readonly text: string },
  part: string,
): boolean {
  return RUNBOOKS.test(file) && `\n${text}\n`.includes(part);
}

/** Blocks that run until they are stopped. They continue in the background when their output matches `until`. */
export interface Endless {
  readonly begins: string;
  readonly until: RegExp;
}

export const ENDLESS: readonly Endless[] = [
  {
    begins: "export RAFTALLY_SECRET=$(node -p",
    until: /caught up|learner|joined|waits/,
  },
  { begins: "raftally serve --id n1 --cluster-id https-test", until: /n1 (?:leads|is the leader)/ },
];

/** Languages of blocks that are only there to be read. */
export const LOOKED_AT: Readonly<Record<string, string>> = {
  mermaid: "a drawing",
  text: "an excerpt of an output, which the tests of that program check",
};
