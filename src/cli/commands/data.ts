/** The commands that copy data into or out of a cluster, or repair a data directory. */

import { type Command, command, LONG_TIMEOUT_DEFAULTS, USUAL_EXITS } from "../command.ts";
import { FORMATS } from "../formats.ts";
import { CLIENT_OPTIONS, optional, SHARED, toggle } from "../options.ts";
import { choice, duration, path, text, wholeNumber } from "../values.ts";

export const importCommand = command({
  name: "import",
  summary: "read counters from a spreadsheet or from another program",
  about: [
    "FILE is CSV, TSV, JSON Lines or JSON, or - for standard input. Columns are found by their names (key, value, and expires if " +
      "there is one). The command shows what it has understood, and asks before it writes.",
    "redis://HOST:PORT copies all integers of a Redis with their ends, and lists what is none. Run it again until your programs have " +
      "moved: it writes only what differs.",
    "A file with an error is refused as a whole, with the line and the reason. If writing is interrupted, the same command goes on " +
      "where it was, and nothing counts twice.",
  ],
  positionals: ["FILE"],
  options: {
    add: toggle("add", "Add to the counters, in place of setting them."),
    ifAbsent: SHARED.ifAbsent,
    keyColumn: optional("key-column", {
      placeholder: "NAME",
      help: "The column, or the field, with the keys.",
      read: text,
    }),
    valueColumn: optional("value-column", {
      placeholder: "NAME",
      help: "The column, or the field, with the values.",
      read: text,
    }),
    decimalMark: optional("decimal-mark", {
      placeholder: "MARK",
      help: "point or comma: whether 1.234 is a fraction, or one thousand and more. Needed only where no number in the file tells.",
      read: choice("point", "comma"),
    }),
    match: SHARED.match,
    dryRun: SHARED.dryRun,
    yes: SHARED.yes,
    ...CLIENT_OPTIONS,
  },
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    { description: "give counters the values of a spreadsheet", line: "raftally import stock.csv" },
    {
      description: "copy the counters of a Redis",
      line: "raftally import redis://127.0.0.1:6379 --match 'visits:*'",
    },
    {
      description: "add what another program has counted",
      line: "raftally import views.csv --add --key-column page --value-column views",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal): Promise<number> =>
    (await import("../import/import.ts")).importCounters(parsed, terminal),
});

export const exportCommand = command({
  name: "export",
  summary: "write counters to a file for a spreadsheet or another program",
  about: [
    "Writes keys, values and ends, all as they were at one moment: as CSV, TSV, JSON Lines or JSON, by the ending of FILE or " +
      "--format. Without FILE to standard output. Values are exact.",
    "In CSV and TSV, keys that a spreadsheet would take for a formula get an apostrophe in front.",
  ],
  positionals: ["[FILE]"],
  options: {
    prefix: SHARED.prefix,
    match: SHARED.match,
    format: optional("format", {
      placeholder: "FORMAT",
      help: "csv, tsv, jsonl (a JSON object in each line) or json.",
      read: choice(...FORMATS),
    }),
    fromBackup: optional("from-backup", {
      placeholder: "FILE",
      help: "Read this backup, and not the cluster.",
      read: path,
    }),
    ...CLIENT_OPTIONS,
  },
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    { description: "a file for a spreadsheet", line: "raftally export stock.csv --prefix stock:" },
    {
      description: "single counters out of a backup",
      line: "raftally export --from-backup counts.backup --match 'visits:*' --format jsonl",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal): Promise<number> =>
    (await import("../export.ts")).exportCounters(parsed, terminal),
});

export const backupCommand = command({
  name: "backup",
  summary: "copy the state of a running cluster to a file",
  about: [
    "Copies a consistent snapshot from one node while it serves: all counters at one log index, with " +
      "idempotency keys and sessions. Verifies the copy, and never overwrites an existing file. Prints " +
      "index, counters and digest.",
    "With --every FILE is a directory, and the command goes on until it is stopped: it tries each backup by restoring it, keeps the " +
      "latest, and tells the cluster when the next one is due, so that an alert comes if it is missing.",
  ],
  positionals: ["FILE"],
  options: {
    every: optional("every", {
      placeholder: "TIME",
      help: "Make a backup this often, such as 6h.",
      read: duration(1_000, 2_592_000_000),
    }),
    keep: optional("keep", {
      placeholder: "N",
      help: "How many backups to keep, 28 if you do not say; older ones are deleted.",
      read: wholeNumber(1, 100_000),
    }),
    postCommand: optional("then", {
      placeholder: "COMMAND",
      help: 'Run this in a shell for each backup, whose file is "$1".',
      read: text,
    }),
    ...CLIENT_OPTIONS,
  },
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    { description: "the local cluster", line: "raftally backup counts.backup" },
    {
      description: "four a day, kept for a week",
      line: "raftally backup /var/backups/raftally --every 6h --keep 28",
    },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal): Promise<number> {
    const { every, keep, postCommand } = parsed.values;
    const isScheduled = [every, keep, postCommand].some((value) => value !== undefined);
    if (isScheduled) return (await import("../scheduled-backups.ts")).runScheduledBackups(parsed, terminal);
    return (await import("../backup.ts")).backup(parsed, terminal);
  },
});

export const restoreCommand = command({
  name: "restore",
  summary: "make the data directory of a new cluster's first node from a backup",
  about: [
    "Verifies the file first, which may be compressed with gzip. The directory must be empty or not " +
      "exist. The new cluster has one member and needs a name that was never used before: nodes of the old " +
      "cluster can never join it. Start the node, then let others join.",
    "Access tokens that were revoked after the backup are valid again, unless all are left out.",
  ],
  positionals: ["FILE"],
  options: {
    data: SHARED.data,
    id: SHARED.id,
    clusterId: SHARED.clusterId,
    listen: SHARED.listen,
    listenPeer: SHARED.listenPeer,
    advertise: SHARED.advertise,
    advertisePeer: SHARED.advertisePeer,
    withoutTokens: toggle(
      "without-tokens",
      "Leave out the access tokens. Create new ones with raftally token create.",
    ),
    json: SHARED.json,
  },
  examples: [
    {
      description: "the first node of a new cluster, with every count of the backup",
      line:
        "raftally restore counts.backup --data ./restored --id r1 --cluster-id shop-2\n" +
        "raftally serve --data ./restored --id r1 --cluster-id shop-2",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal): Promise<number> => (await import("../restore.ts")).restore(parsed, terminal),
});

export const recoverCommand = command({
  name: "recover",
  summary: "make a new cluster from one surviving node, after losing a majority for good",
  about: [
    "The last resort. The survivor may lack acknowledged counts, and nothing can tell which, so the " +
      "command asks before it changes anything. The node must be stopped. Of several survivors, use the " +
      "one whose log ends last (this command prints where). Afterwards the directory belongs to a new " +
      "cluster with one member. Other nodes join with empty directories and new ids; no node of the old " +
      "cluster can ever join.",
    "If the lost nodes can come back with their disks, start them instead: then nothing is lost. After a " +
      "recovery, keep them switched off or delete their directories: a majority of them would continue as " +
      "the old cluster, beside the new one.",
    "If the only voter was to be joined by a second one that died, the first holds every count, and " +
      "recovering it loses nothing. Run the same command again to finish an interrupted recovery.",
  ],
  positionals: [],
  options: {
    data: SHARED.data,
    clusterId: SHARED.clusterId,
    yesLoseData: toggle("yes-lose-data", "Do it without asking. See above for what may be lost."),
    json: SHARED.json,
  },
  examples: [{ description: "asks, and then does it", line: "raftally recover --data /var/lib/raftally" }],
  exits: USUAL_EXITS,
  run: async (parsed, terminal): Promise<number> => (await import("../restore.ts")).recover(parsed, terminal),
});

export const skipEntryCommand = command({
  name: "skip-entry",
  summary: "get a stopped node past a log entry that crashes every node",
  about: [
    "Discards the commands in one committed log entry, takes a snapshot, and removes the entry from the log. " +
      "The node's exit message names the entry, and raftally doctor --data prints the complete command. " +
      "Stop all nodes, run the command on each of them, and start them again.",
    "Do not skip an entry that any node has applied, or that a newer version can apply: upgrade instead. A " +
      "node that has not received the entry needs no skip, because it gets the snapshot.",
  ],
  positionals: [],
  options: {
    data: SHARED.data,
    index: optional("index", {
      placeholder: "N",
      help: "The index of the log entry.",
      read: wholeNumber(1, Number.MAX_SAFE_INTEGER),
    }),
    chainHash: optional("chain-hash", {
      placeholder: "HASH",
      help: "The chain hash of the log entry, as printed by the node or by raftally doctor --data.",
      read: wholeNumber(0, Number.MAX_SAFE_INTEGER),
    }),
    force: toggle(
      "force",
      "Skip the entry even if this version can apply it, as when other nodes have already skipped it.",
    ),
    json: SHARED.json,
  },
  examples: [
    {
      description: "skip entry 5120",
      line: "raftally skip-entry --data /var/lib/raftally --index 5120 --chain-hash 2740581193046712",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal): Promise<number> =>
    (await import("../skip-entry.ts")).skipEntry(parsed, terminal),
});

export const DATA_COMMANDS: readonly Command[] = [
  importCommand,
  exportCommand,
  backupCommand,
  restoreCommand,
  recoverCommand,
  skipEntryCommand,
];
