/** The options of the importer, scheduled backups and the local cluster. The help lists them without loading these programs. */

import { FORMATS } from "./formats.ts";
import { CLIENT_OPTIONS, defaulted, optional, SHARED, toggle } from "./options.ts";
import { choice, duration, encoding, text, wholeNumber } from "./values.ts";

/** The options of `import` that say how to read a file. */
export const IMPORT_FILE_OPTIONS = {
  keyColumn: optional("key-column", {
    placeholder: "COLUMN",
    help: "The column or JSON field with the keys: its name, or its position from 1.",
    read: text,
  }),
  valueColumn: optional("value-column", {
    placeholder: "COLUMN",
    help: "The column or JSON field with the values.",
    read: text,
  }),
  expiresColumn: optional("expires-column", {
    placeholder: "COLUMN",
    help: "The column or JSON field with the expiry times or TTLs.",
    read: text,
  }),
  noExpiry: toggle("no-expiry", "Ignore the expiry times and TTLs in the file."),
  expiresFormat: optional("expires-format", {
    placeholder: "FORMAT",
    help: "What a plain number in the expiry column means: ttl (seconds from now), ttl-ms, unix (seconds since 1970) or unix-ms.",
    read: choice("ttl", "ttl-ms", "unix", "unix-ms"),
  }),
  zone: optional("zone", {
    placeholder: "ZONE",
    help: "The time zone of expiry times that do not state one, such as UTC or Europe/Berlin.",
    read: text,
  }),
  headerLine: optional("header-line", {
    placeholder: "N",
    help: "Line N has the column names. The lines above it are skipped.",
    read: wholeNumber(1, 65_536),
  }),
  noHeader: toggle("no-header", "The file has no column names, and the data starts in line 1."),
  duplicates: optional("duplicates", {
    placeholder: "WHICH",
    help: "If several rows have the same key, import only the first or the last.",
    read: choice("first", "last"),
  }),
  totals: optional("totals", {
    placeholder: "ACTION",
    help: "What to do with rows that look like totals: skip them, or keep them as counters.",
    read: choice("skip", "keep"),
  }),
  skipBadRows: toggle(
    "skip-bad-rows",
    "Skip the rows with an invalid key, value or expiry, and report each.",
  ),
  decimalMark: optional("decimal-mark", {
    placeholder: "MARK",
    help: "The decimal mark of the values: point or comma. With comma, 1.234 means 1234.",
    read: choice("point", "comma"),
  }),
  encoding: optional("encoding", {
    placeholder: "NAME",
    help: "The character encoding, such as windows-1250 or shift_jis. UTF-8 and UTF-16 are detected.",
    read: encoding,
  }),
  format: optional("format", {
    placeholder: "FORMAT",
    help: "csv, tsv, jsonl or json. By default, the format is detected from the content.",
    read: choice(...FORMATS),
  }),
};

export const IMPORT_OPTIONS = {
  add: toggle("add", "Add the values to the counters instead of overwriting the counters."),
  ifAbsent: toggle("if-absent", "Import only the counters that do not exist yet."),
  keyPrefix: optional("key-prefix", {
    placeholder: "TEXT",
    help: "Put this text before every key that is imported from the file or from Redis.",
    read: text,
  }),
  ...IMPORT_FILE_OPTIONS,
  match: SHARED.match,
  hashFields: toggle(
    "hash-fields",
    "For Redis: also import each integer field of a hash, as the counter key:field.",
  ),
  deleteMissing: toggle(
    "delete-missing",
    "For Redis: delete the counters that Redis does not have, even if they were never in Redis. Needs --match or " +
      "--key-prefix, and deletes no counter outside them.",
  ),
  dryRun: SHARED.dryRun,
  yes: SHARED.yes,
  ...CLIENT_OPTIONS,
};

export const BACKUP_OPTIONS = {
  every: optional("every", {
    placeholder: "TIME",
    help: "Make a backup at this interval, such as 6h.",
    read: duration(1_000, 2_592_000_000),
  }),
  keep: optional("keep", {
    placeholder: "N",
    help: "With --every: the number of backups to keep. Older backups are deleted. The default is 28.",
    read: wholeNumber(1, 100_000),
  }),
  postCommand: optional("then", {
    placeholder: "COMMAND",
    help: 'With --every: run this shell command after each backup. "$1" is the path of the backup.',
    read: text,
  }),
  ...CLIENT_OPTIONS,
};

export const CLUSTER_OPTIONS = {
  nodes: defaulted("nodes", 3, {
    env: "RAFTALLY_NODES",
    placeholder: "N",
    fallbackLabel: "3",
    help: "The number of nodes, 1 to 9. Use an odd number: 3 nodes tolerate 1 failure, and 5 tolerate 2.",
    read: wholeNumber(1, 9),
  }),
  data: SHARED.data,
  port: defaulted("port", 4000, {
    env: "RAFTALLY_PORT",
    placeholder: "PORT",
    fallbackLabel: "4000",
    help:
      "The HTTP port of the first node. The other nodes use the following ports. Each node's peer port is " +
      "its HTTP port plus 100.",
    read: wholeNumber(1, 65_400),
  }),
  writes: SHARED.writes,
  badges: SHARED.badges,
  allowOrigin: SHARED.allowOrigin,
  rateLimit: SHARED.rateLimit,
  chaos: toggle(
    "chaos",
    "Enable fault injection: raftally local, and the dashboard when opened on this machine, can kill, " +
      "pause, wipe and disconnect nodes. Traffic between the nodes then passes through proxies in the " +
      "raftally cluster process.",
  ),
};
