/** The commands that copy data into or out of a cluster, or repair a data directory. */

import { type Command, command, LONG_TIMEOUT_DEFAULTS, USUAL_EXITS } from "../command.ts";
import {
  BACKUP_OPTIONS,
  EXPORT_OPTIONS,
  IMPORT_OPTIONS,
  RECOVER_OPTIONS,
  RESTORE_OPTIONS,
  SKIP_ENTRY_OPTIONS,
} from "./lazy-options.ts";

const importCommand = command({
  name: "import",
  summary: "load counters from a CSV or JSON file, or from Redis",
  about: [
    "FILE is CSV, TSV, JSON Lines or JSON, and may be compressed with gzip. Use - for standard input. The command finds the " +
      "key, value and expiry columns by their names, shows a preview, and asks before it writes.",
    "The whole file is checked first. If the file is invalid or ambiguous, nothing is written, and the error names the lines " +
      "and the option that resolves it. Skipped rows and ignored columns are reported.",
    "To resume an interrupted import of a file, run the same command again. No row is counted twice.",
    "redis://HOST:PORT/DATABASE copies the integer keys of one Redis database with their TTLs, and lists the keys that it " +
      "skips. A repeated run writes only the counters that differ, and lists the counters that Redis no longer has.",
  ],
  positionals: ["FILE"],
  options: IMPORT_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    { description: "set counters to the values in a spreadsheet", line: "raftally import stock.csv" },
    {
      description: "migrate counters from Redis",
      line: "raftally import redis://127.0.0.1:6379 --match 'visits:*'",
    },
    {
      description: "add the page views in a report to the counters",
      line: "raftally import views.csv --add --key-column page --value-column views",
    },
    {
      description: "import a database dump whose expiry times are in local time",
      line: "raftally import quotas.csv.gz --key-prefix quota: --zone Europe/Berlin",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("../import/import.ts")).importCounters(parsed, terminal),
});

const exportCommand = command({
  name: "export",
  summary: "write counters to a file for a spreadsheet or another program",
  about: [
    "Writes the key, exact value and expiry time of each counter, from a consistent snapshot. Without FILE, the output goes " +
      "to standard output. An existing file is never overwritten.",
    "The file extension sets the format: .csv, .tsv, .jsonl or .json. The default is CSV. Add .gz to compress the file. " +
      "Extensions of other formats, such as .xlsx, are refused.",
    "An export does not contain holds or once IDs. The command warns if an exported counter has any. To keep them, use " +
      "raftally backup.",
    "In CSV and TSV, a key that a spreadsheet would run as a formula gets a leading apostrophe, which raftally import removes.",
  ],
  positionals: ["[FILE]"],
  options: EXPORT_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    {
      description: "save the stock counters for a spreadsheet",
      line: "raftally export stock.csv --prefix stock:",
    },
    {
      description: "read selected counters from a backup",
      line: "raftally export --from-backup counts.backup --match 'visits:*' --format jsonl",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("../export.ts")).exportCounters(parsed, terminal),
});

const backupCommand = command({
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
  options: BACKUP_OPTIONS,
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

const restoreCommand = command({
  name: "restore",
  summary: "make the data directory of a new cluster's first node from a backup",
  about: [
    "Verifies the file first, which may be compressed with gzip. The directory must be empty or not " +
      "exist. The new cluster has one member and needs a name that was never used before: nodes of the old " +
      "cluster can never join it. Start the node, then let others join.",
    "Access tokens that were revoked after the backup are valid again, unless all are left out.",
  ],
  positionals: ["FILE"],
  options: RESTORE_OPTIONS,
  examples: [
    {
      description: "the first node of a new cluster, with every count of the backup",
      line:
        "raftally restore counts.backup --data ./restored --id r1 --cluster-id shop-2\n" +
        "raftally serve --data ./restored --id r1 --cluster-id shop-2",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("../restore.ts")).restore(parsed, terminal),
});

const recoverCommand = command({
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
  options: RECOVER_OPTIONS,
  examples: [{ description: "asks, and then does it", line: "raftally recover --data /var/lib/raftally" }],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("../restore.ts")).recover(parsed, terminal),
});

const skipEntryCommand = command({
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
  options: SKIP_ENTRY_OPTIONS,
  examples: [
    {
      description: "skip entry 5120",
      line: "raftally skip-entry --data /var/lib/raftally --index 5120 --chain-hash 2740581193046712",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("../skip-entry.ts")).skipEntry(parsed, terminal),
});

export const DATA_COMMANDS: readonly Command[] = [
  importCommand,
  exportCommand,
  backupCommand,
  restoreCommand,
  recoverCommand,
  skipEntryCommand,
];
