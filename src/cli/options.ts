/**
 * The one table of all options. Parsing, environment, help and the checks of Dockerfile and documents read it.
 *
 * To add an option: its value in {@link OptionValues}, its row in {@link OPTIONS}, and its name in the row of each command
 * that takes it (commands.ts). The command finds the value in `parsed.values`.
 */

import type { MemberAddress } from "../node/index.ts";
import type { RateLimit } from "../service/index.ts";
import { type DnsName, dnsName } from "./discovery.ts";
import { FORMATS, type Format } from "./formats.ts";
import {
  type Address,
  address,
  addresses,
  addressOrOff,
  bad,
  bearerToken,
  choice,
  detours,
  duration,
  type Grant,
  good,
  grants,
  id,
  int64,
  members,
  name,
  pages,
  path,
  prefixes,
  rate,
  showAddress,
  showDuration,
  text,
  url,
  urls,
  type ValueResult,
  wholeNumber,
} from "./values.ts";

/** The value of each option once parsed: the default where nothing was given. */
export interface OptionValues {
  readonly help: boolean;
  readonly version: boolean;
  readonly nodes: number;
  readonly data: string;
  readonly port: number;
  readonly chaos: boolean;
  readonly oneWay: boolean;
  readonly id: string | undefined;
  readonly members: readonly MemberAddress[] | undefined;
  readonly newCluster: boolean;
  readonly clusterId: string | undefined;
  readonly listen: Address;
  readonly listenPeer: Address;
  readonly listenProbes: Address | undefined;
  readonly listenRedis: Address | "off" | undefined;
  readonly httpThreads: number;
  readonly tlsCert: string | undefined;
  readonly tlsKey: string | undefined;
  readonly tlsOnly: boolean;
  readonly tlsCa: string | undefined;
  readonly advertise: string | undefined;
  readonly advertisePeer: Address | undefined;
  readonly dial: ReadonlyMap<string, string> | undefined;
  readonly join: readonly Address[] | undefined;
  readonly discover: DnsName | undefined;
  readonly joinAs: JoinAs;
  readonly foundingWait: number;
  readonly autoremoveAfter: number | undefined;
  readonly wantedVoters: number;
  readonly catchUpLogMb: number;
  readonly writes: "redirect" | "forward";
  readonly badges: boolean;
  readonly rateLimit: RateLimit | undefined;
  readonly allowOrigin: readonly string[] | undefined;
  readonly exportCounters: boolean;
  readonly secret: string | undefined;
  readonly secretFile: string | undefined;
  readonly nextSecretFile: string | undefined;
  readonly heartbeatInterval: number;
  readonly electionTimeout: number;
  readonly writeTimeout: number;
  readonly readTimeout: number;
  readonly stopTimeout: number;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
  readonly url: readonly string[];
  readonly timeout: number;
  readonly json: boolean;
  readonly live: boolean;
  readonly dryRun: boolean;
  readonly yesLoseData: boolean;
  readonly withoutTokens: boolean;
  readonly index: number | undefined;
  readonly chainHash: number | undefined;
  readonly force: boolean;

  // Of the commands that count, read and watch.
  readonly by: bigint;
  readonly min: bigint | undefined;
  readonly max: bigint | undefined;
  readonly onLimit: "reject" | "saturate";
  readonly once: string | undefined;
  readonly expires: string | undefined;
  readonly hold: string | undefined;
  readonly renew: boolean;
  readonly per: "hour" | "day" | "month" | undefined;
  readonly zone: string | undefined;
  readonly ifRevision: number | undefined;
  readonly ifAbsent: boolean;
  readonly ifExists: boolean;
  readonly idempotencyKey: string | undefined;
  readonly token: string | undefined;
  readonly may: readonly Grant[] | undefined;
  readonly anyoneMay: readonly Grant[] | undefined;
  readonly prefixes: readonly string[] | undefined;
  readonly tokenExpires: string | undefined;
  readonly consistency: "linearizable" | "stale";
  readonly minIndex: number | undefined;
  readonly prefix: string;
  readonly match: string | undefined;
  readonly order: "key" | "value" | "-value";
  readonly every: number | undefined;
  readonly keep: number | undefined;
  readonly handOn: string | undefined;
  readonly add: boolean;
  readonly keyColumn: string | undefined;
  readonly valueColumn: string | undefined;
  readonly decimalMark: "point" | "comma" | undefined;
  readonly yes: boolean;
  readonly format: Format | undefined;
  readonly fromBackup: string | undefined;
  readonly depth: number;
  readonly limit: number | undefined;
  readonly after: number | undefined;
  readonly interval: number;
  readonly justOnce: boolean;
}

export type OptionName = keyof OptionValues;
/** What a joining node wants to be: let in by a person, a learner, or a learner that becomes a voter. */
export type JoinAs = "wait" | "learner" | "voter";
export type LogLevel = "debug" | "info" | "warn" | "error";
export type LogFormat = "auto" | "json" | "text";
export type OptionTable = { readonly [Name in OptionName]: Option<OptionValues[Name]> };

/** One row of the option table, from which parsing, help and the checks of the documents come. */
export interface Option<T> {
  /** Without the dashes. */
  readonly flag: string;
  /** The environment variable that stands for it; undefined for what belongs to a single call. */
  readonly env: string | undefined;
  /** What help shows for the value; undefined for a switch, which takes none. */
  readonly placeholder: string | undefined;
  /** One sentence or two. */
  readonly help: string;
  readonly fallback: T;
  /** The default as help shows it; undefined if there is nothing to show. */
  readonly fallbackText: string | undefined;
  readonly read: (text: string) => ValueResult<T>;
  /** A list separated by commas: a second flag adds to it. */
  readonly isList?: true;
}

/** Running members dial missing ones at least once a second (`reconnectMsMax` of src/transport). */
const FOUNDING_WAIT_MS = 2_000;

/** Shorter secrets could be guessed. */
export const SECRET_CHARACTERS_MIN = 16;

const LISTEN: Address = { host: "127.0.0.1", port: 4000 };
const LISTEN_PEER: Address = { host: "127.0.0.1", port: 4100 };
const URL: readonly string[] = ["http://127.0.0.1:4000"];

export const OPTIONS: OptionTable = {
  help: off("help", "Show this text."),
  version: off("version", "Print the version of raftally and of Node.js."),

  nodes: defaulted("nodes", 3, {
    env: "RAFTALLY_NODES",
    placeholder: "N",
    shown: "3",
    help: "How many nodes to run, 1 to 9. Odd numbers make sense: 3 nodes can lose 1, 5 can lose 2.",
    read: wholeNumber(1, 9),
  }),
  data: defaulted("data", "./data", {
    env: "RAFTALLY_DATA",
    placeholder: "DIR",
    shown: "./data",
    help: "The data directory. Commands that start or restore a node create it.",
    read: path,
  }),
  port: defaulted("port", 4000, {
    env: "RAFTALLY_PORT",
    placeholder: "PORT",
    shown: "4000",
    help: "The port of the first node; the others use the next ones. Peer ports are 100 higher.",
    read: wholeNumber(1, 65_400),
  }),

  chaos: off(
    "chaos",
    "Allow raftally local, and the page that the nodes serve to this machine, to kill, pause, wipe and " +
      "cut off nodes. Their links then run through proxies in the launcher.",
  ),
  oneWay: off("one-way", "Cut only the direction from each group to later groups."),

  id: optional("id", {
    env: "RAFTALLY_ID",
    placeholder: "ID",
    help: "The name of this node: 1 to 32 of a-z, 0-9 and -. Never reuse a name within a cluster.",
    read: id,
  }),
  members: optional("members", {
    env: "RAFTALLY_MEMBERS",
    placeholder: "LIST",
    help:
      "All members, this one included: ID=HOST:PORT@URL, separated by commas. HOST:PORT is where the other " +
      "nodes reach it, URL where clients do. Without it, the node is the only one (--new-cluster) or joins.",
    read: members,
    isList: true,
  }),
  newCluster: off(
    "new-cluster",
    "Form a new cluster with this node as its only member. Give it once, at the first start, and never " +
      "in a unit file: without it, a node that lost its disk is refused instead of starting with no " +
      "counts. So it has no variable, and does nothing if the directory holds a node.",
  ),
  clusterId: optional("cluster-id", {
    env: "RAFTALLY_CLUSTER_ID",
    placeholder: "NAME",
    help: "The name of the cluster, the same on every member: nodes of different clusters never mix.",
    read: name,
  }),
  listen: defaulted("listen", LISTEN, {
    env: "RAFTALLY_LISTEN",
    placeholder: "HOST:PORT",
    shown: showAddress(LISTEN),
    help: "Where to answer clients. 0.0.0.0:4000 is every IPv4 interface.",
    read: address,
  }),
  listenPeer: defaulted("listen-peer", LISTEN_PEER, {
    env: "RAFTALLY_LISTEN_PEER",
    placeholder: "HOST:PORT",
    shown: showAddress(LISTEN_PEER),
    help: "Where to answer the other nodes.",
    read: address,
  }),
  listenProbes: optional("listen-probes", {
    env: "RAFTALLY_LISTEN_PROBES",
    placeholder: "HOST:PORT",
    help:
      "Answer /livez and /readyz at this address too. It answers at once, however many clients there are at the other " +
      "one, if only probes reach it.",
    read: address,
  }),
  listenRedis: optional("listen-redis", {
    env: "RAFTALLY_LISTEN_REDIS",
    placeholder: "HOST:PORT",
    help:
      "Where to answer clients that speak to Redis, or off. If not given, at 127.0.0.1, 300 above the port of --listen, unless that " +
      "port is in use.",
    read: addressOrOff,
  }),
  httpThreads: defaulted("http-threads", 1, {
    env: "RAFTALLY_HTTP_THREADS",
    placeholder: "N",
    shown: "1",
    help:
      "Threads that answer clients, 1 to 16. One answers some 25,000 increments a second and leaves a core to the " +
      "rest of the node; more help where there are more cores. Needs Linux or FreeBSD.",
    read: wholeNumber(1, 16),
  }),
  tlsCert: optional("tls-cert", {
    env: "RAFTALLY_TLS_CERT",
    placeholder: "FILE",
    help:
      "The certificate of this node in PEM form, followed by those that lead to its authority. With it, the ports for " +
      "clients answer https and rediss as well as http and redis. A changed file is taken over within 10 s.",
    read: path,
  }),
  tlsKey: optional("tls-key", {
    env: "RAFTALLY_TLS_KEY",
    placeholder: "FILE",
    help: "The private key that belongs to --tls-cert, in PEM form, without a passphrase.",
    read: path,
  }),
  tlsOnly: {
    ...off(
      "tls-only",
      "Redirect http to https, and refuse Redis clients without TLS. Only /livez and /readyz still answer http, for health " +
        "checks.",
    ),
    env: "RAFTALLY_TLS_ONLY",
  },
  tlsCa: optional("tls-ca", {
    env: "RAFTALLY_TLS_CA",
    placeholder: "FILE",
    help:
      "Trust nodes whose certificate is of an authority in this file, in PEM form, and no others. If not given, the " +
      "authorities that Node.js knows, and those in NODE_EXTRA_CA_CERTS.",
    read: path,
  }),
  advertise: optional("advertise", {
    env: "RAFTALLY_ADVERTISE",
    placeholder: "URL",
    help: "Where clients reach this node. Taken from --members or --listen if not given.",
    read: url,
  }),
  advertisePeer: optional("advertise-peer", {
    env: "RAFTALLY_ADVERTISE_PEER",
    placeholder: "HOST:PORT",
    help: "Where the other nodes reach this node. Taken from --members or --listen-peer if not given.",
    read: address,
  }),
  dial: optional("dial", {
    env: "RAFTALLY_DIAL",
    placeholder: "ADDRESS=WAY[,…]",
    help:
      "Connect to WAY instead of the peer address ADDRESS, both HOST:PORT: for a tunnel, a proxy, or NAT. " +
      "This changes only what this node dials, not the addresses that the cluster knows.",
    read: detours,
    isList: true,
  }),
  join: optional("join", {
    env: "RAFTALLY_JOIN",
    placeholder: "HOST:PORT[,…]",
    help:
      "Peer addresses of members of a running cluster, which a node with an empty data directory joins. A " +
      "node that already belongs to a cluster ignores them.",
    read: addresses,
    isList: true,
  }),
  discover: optional("discover", {
    env: "RAFTALLY_DISCOVER",
    placeholder: "dns:NAME:PORT",
    help:
      "Like --join, with all addresses (A or AAAA) that DNS has for NAME, looked up at each attempt: for a " +
      "headless service of Kubernetes, or a network alias of Docker Compose.",
    read: dnsName,
  }),
  joinAs: defaulted("join-as", "learner", {
    env: "RAFTALLY_JOIN_AS",
    placeholder: "WHAT",
    shown: "learner",
    help:
      "wait: join only after raftally member add. learner: join at once, without a vote. voter: join as a " +
      "learner, and get a vote after catching up.",
    read: choice<JoinAs>("wait", "learner", "voter"),
  }),
  foundingWait: defaulted("founding-wait", FOUNDING_WAIT_MS, {
    env: "RAFTALLY_FOUNDING_WAIT",
    placeholder: "TIME",
    shown: "2s",
    help:
      "How long the first start looks for members of an older cluster of the same name before it forms a " +
      "new one. If the founders have lost their disks, this keeps them from counting from zero.",
    read: duration(0, 600_000),
  }),
  autoremoveAfter: optional("autoremove-after", {
    env: "RAFTALLY_AUTOREMOVE_AFTER",
    placeholder: "TIME",
    help:
      "While this node leads, remove members that were silent for this long; a voter only if there are " +
      "more than --wanted-voters, and a majority is reachable. A removed node can return only under a new " +
      "id. Without this option, no member is removed automatically.",
    read: duration(1_000, 2_592_000_000),
  }),
  wantedVoters: defaulted("wanted-voters", 3, {
    env: "RAFTALLY_WANTED_VOTERS",
    placeholder: "N",
    shown: "3",
    help: "Minimum number of voters that --autoremove-after leaves, 1 to 9.",
    read: wholeNumber(1, 9),
  }),
  catchUpLogMb: defaulted("catch-up-log-mb", 1_024, {
    env: "RAFTALLY_CATCH_UP_LOG_MB",
    placeholder: "MIB",
    shown: "1024",
    help:
      "How many MiB of compacted log a leader may keep on disk for followers that are catching up; 0 for none. " +
      "It must hold the writes that arrive while a follower loads a snapshot.",
    read: wholeNumber(0, 16_777_216),
  }),
  writes: defaulted("writes", "redirect", {
    env: "RAFTALLY_WRITES",
    placeholder: "HOW",
    shown: "redirect",
    help:
      "What a follower does with a write. redirect: answer 307 with the leader's URL. forward: forward it " +
      "to the leader, for clients that reach only a load balancer. Requests that cannot follow a redirect " +
      "are always forwarded: those of browser pages, and the forms of other services (POST /increment and " +
      "so on).",
    read: choice("redirect", "forward"),
  }),
  badges: {
    ...off(
      "badges",
      "Count visitors: GET /hit/KEY.svg adds 1 to KEY and answers with a picture of the number. Without this, no GET " +
        "ever changes anything.",
    ),
    env: "RAFTALLY_BADGES",
  },
  exportCounters: {
    ...off(
      "export-counters",
      "Also export the values of the first 1,000 counters, in order of key, to Prometheus, as " +
        "raftally_counter{key=...}.",
    ),
    env: "RAFTALLY_EXPORT_COUNTERS",
  },
  allowOrigin: optional("allow-origin", {
    env: "RAFTALLY_ALLOW_ORIGIN",
    placeholder: "URL[,URL]",
    help:
      "Allow pages at these URLs to read and write counters from a browser, as pages of the nodes may: " +
      "your own site, or the name under which a proxy serves the nodes.",
    read: pages,
    isList: true,
  }),
  rateLimit: optional("rate-limit", {
    env: "RAFTALLY_RATE_LIMIT",
    placeholder: "N/TIME",
    help:
      "Refuse requests of one client beyond N in TIME: 100/10s, 5000/m. A client is a valid token, or else " +
      "an address, so clients without a token share one limit behind a proxy. Health checks, metrics and requests that members " +
      "forward do not count.",
    read: rate,
  }),
  secret: optional("secret", {
    env: "RAFTALLY_SECRET",
    placeholder: "TEXT",
    help:
      "The secret by which the nodes of a cluster know each other, the same on every member, at least " +
      `${SECRET_CHARACTERS_MIN} characters. Required if a peer address is not loopback. Other users of this machine ` +
      "can read flags: prefer the variable, or --secret-file.",
    read: text,
  }),
  secretFile: optional("secret-file", {
    env: "RAFTALLY_SECRET_FILE",
    placeholder: "FILE",
    help:
      "The file with the secret, without surrounding white space. Excludes --secret. A running node reads it again when it " +
      "changes.",
    read: path,
  }),
  nextSecretFile: optional("next-secret-file", {
    env: "RAFTALLY_NEXT_SECRET_FILE",
    placeholder: "FILE",
    help:
      "Accept the secret in this file as well, to change the secret while the cluster runs. The file may be missing or " +
      "empty, and is read again when it changes.",
    read: path,
  }),
  heartbeatInterval: time(
    "heartbeat-interval",
    50,
    [10, 5_000],
    "Time between heartbeats of a leader. Increase it for nodes far apart.",
  ),
  electionTimeout: time(
    "election-timeout",
    300,
    [30, 60_000],
    "Followers replace a leader that was silent for one to two times this long. At least 3 heartbeats.",
  ),
  writeTimeout: time("write-timeout", 5_000, [100, 60_000], "Maximum wait for the outcome of a write."),
  readTimeout: time("read-timeout", 3_000, [100, 60_000], "Maximum wait for the confirmation of a read."),
  stopTimeout: time(
    "stop-timeout",
    8_000,
    [500, 300_000],
    "Maximum time for a graceful stop. Then the process exits anyway.",
  ),
  logLevel: defaulted("log-level", "info", {
    env: "RAFTALLY_LOG_LEVEL",
    placeholder: "LEVEL",
    shown: "info",
    help: "The lowest level that is logged: debug, info, warn or error.",
    read: choice("debug", "info", "warn", "error"),
  }),
  logFormat: defaulted("log-format", "auto", {
    env: "RAFTALLY_LOG_FORMAT",
    placeholder: "FORMAT",
    shown: "auto",
    help: "json, text, or auto: text on a terminal, JSON lines elsewhere.",
    read: choice("auto", "json", "text"),
  }),

  url: defaulted("url", URL, {
    env: "RAFTALLY_URL",
    placeholder: "URL[,URL]",
    shown: URL.join(","),
    help: "The nodes to ask. With several, one of them may be down (health asks only the first).",
    read: urls,
    isList: true,
  }),
  timeout: defaulted("timeout", 5_000, {
    env: "RAFTALLY_TIMEOUT",
    placeholder: "TIME",
    shown: "5s",
    help: "Timeout for the whole command, with all retries.",
    read: duration(10, 86_400_000),
  }),
  json: off("json", "Print JSON, for programs."),
  // Of the commands that count, read and watch.
  by: defaulted("by", 1n, {
    placeholder: "N",
    shown: "1",
    help: "How much to add; negative to subtract.",
    read: int64,
  }),
  min: optional("min", { placeholder: "N", help: "Refuse if the result would be below N.", read: int64 }),
  max: optional("max", { placeholder: "N", help: "Refuse if the result would be above N.", read: int64 }),
  onLimit: defaulted("on-limit", "reject", {
    placeholder: "WHAT",
    shown: "reject",
    help: "What --min and --max do. reject: refuse. saturate: add only as much as they allow.",
    read: choice("reject", "saturate"),
  }),
  once: optional("once", {
    placeholder: "MEMBER",
    help: "Count MEMBER, such as a visitor, only the first time for this key.",
    read: text,
  }),
  expires: optional("expires", {
    placeholder: "WHEN",
    help:
      "End the counter then: after a duration such as 1m or 24h, or at a moment such as 2030-01-31T00:00:00Z. The next " +
      "increment begins a new one. An end that the counter has stays.",
    read: text,
  }),
  hold: optional("hold", {
    placeholder: "WHEN",
    help: "With --once: take back then what this adds, unless raftally confirm keeps it. WHEN is as for --expires.",
    read: text,
  }),
  renew: off("renew", "With --expires or --hold: replace the end that is there."),
  per: optional("per", {
    placeholder: "PERIOD",
    help: "Use a counter of its own for each hour, day or month, such as visits:2026-12-24.",
    read: choice("hour", "day", "month"),
  }),
  zone: optional("zone", {
    placeholder: "ZONE",
    help: "With --per: the time zone whose days and hours count, such as Europe/Berlin. UTC if not given.",
    read: text,
  }),
  ifRevision: optional("if-revision", {
    placeholder: "N",
    help: "Refuse unless this is the revision of the counter, as raftally get --json shows it. 0: it must not exist.",
    read: wholeNumber(0, 999_999_999_999_999),
  }),
  ifAbsent: off("if-absent", "Only if the counter does not exist yet."),
  ifExists: off("if-exists", "Only if the counter exists."),
  idempotencyKey: optional("idempotency-key", {
    placeholder: "KEY",
    help: "With the same KEY, a repeated command counts only once, for 10 minutes. Random if not given.",
    read: text,
  }),
  token: optional("token", {
    env: "RAFTALLY_TOKEN",
    placeholder: "TOKEN",
    help:
      "A bearer token to send. If not given, the operator's token, where the secret of the cluster is known: from " +
      "--secret-file or --secret, or because the cluster runs in ./data.",
    read: bearerToken,
  }),
  may: optional("may", {
    placeholder: "RIGHT[=PREFIX][,…]",
    help:
      "What the token allows. read: values, sums, lists and changes. count: increments up and down, and holds. write: " +
      "everything that changes counters. operate: members, backups and tokens. With =PREFIX, only for keys that begin with " +
      "PREFIX.",
    read: grants,
    isList: true,
  }),
  anyoneMay: optional("anyone-may", {
    placeholder: "RIGHT[=PREFIX][,…]",
    help: "What is still allowed without a token, as in raftally token create --may. Nothing if not given.",
    read: grants,
    isList: true,
  }),
  prefixes: optional("prefix", {
    placeholder: "TEXT[,TEXT]",
    help: "The rights without a PREFIX are only for keys that begin with TEXT; for all keys if not given. Not allowed with operate.",
    read: prefixes,
    isList: true,
  }),
  tokenExpires: optional("expires", {
    placeholder: "WHEN",
    help: "End the token after a duration such as 90d, or at a moment such as 2030-01-31T00:00:00Z.",
    read: text,
  }),
  consistency: defaulted("consistency", "linearizable", {
    placeholder: "WHICH",
    shown: "linearizable",
    help:
      "linearizable: see every write acknowledged before. stale: read what one node has now; works without " +
      "a majority.",
    read: choice("linearizable", "stale"),
  }),
  minIndex: optional("min-index", {
    placeholder: "N",
    help:
      "Wait until the node has applied entry N of the log, the `index` that a write prints with --json. So " +
      "a stale read includes your own write.",
    read: wholeNumber(0, 999_999_999_999_999),
  }),
  prefix: defaulted("prefix", "", {
    placeholder: "TEXT",
    shown: "every key",
    help: "Only keys that begin with TEXT.",
    read: text,
  }),
  match: optional("match", {
    placeholder: "GLOB",
    help: "Only keys that match GLOB as a whole: * any text, ? one character, [a-z] one of these, \\ takes the next as it is.",
    read: text,
  }),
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
  handOn: optional("then", {
    placeholder: "COMMAND",
    help: 'Run this in a shell for each backup, whose file is "$1".',
    read: text,
  }),
  add: off("add", "Add to the counters, in place of setting them."),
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
  yes: off("yes", "Do not ask."),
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
  order: defaulted("order", "key", {
    placeholder: "ORDER",
    shown: "key",
    help: "key: by the bytes of the keys. value: the least first. -value: the greatest first.",
    read: choice("key", "value", "-value"),
  }),
  depth: defaulted("depth", 0, {
    placeholder: "N",
    shown: "0",
    help: "Group by the next N segments of the keys, separated by colons; 0 to 8.",
    read: wholeNumber(0, 8),
  }),
  limit: optional("limit", {
    placeholder: "N",
    help: "At most N; all of them if not given.",
    read: wholeNumber(1, 1_000_000_000),
  }),
  after: optional("after", {
    placeholder: "N",
    help: "Continue after this revision, the `to` of the last change that was seen.",
    read: wholeNumber(0, 999_999_999_999_999),
  }),
  interval: defaulted("interval", 1_000, {
    placeholder: "TIME",
    shown: "1s",
    help: "The time between two readings, from which the rates are computed.",
    read: duration(100, 3_600_000),
  }),
  justOnce: off("once", "Print once and end. This is the default if the output is no terminal."),
  live: off("live", "Ask only whether the process runs, not whether it can serve."),
  dryRun: off("dry-run", "Change nothing, and print what the change would mean."),
  withoutTokens: off(
    "without-tokens",
    "Leave out the access tokens. Create new ones with raftally token create.",
  ),
  yesLoseData: off("yes-lose-data", "Do it without asking. See above for what may be lost."),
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
  force: off(
    "force",
    "Skip the entry even if this version can apply it, as when other nodes have already skipped it.",
  ),
};

/** The fields that all kinds of options share. */
type Head<T> = Pick<Option<T>, "help" | "placeholder" | "read" | "isList"> & { readonly env?: string };

/** An option that is undefined unless it is given. */
export function optional<T>(flag: string, head: Head<T>): Option<T | undefined> {
  return { flag, fallback: undefined, fallbackText: undefined, ...head, env: head.env };
}

/** An option with a default. */
export function defaulted<T>(
  flag: string,
  fallback: T,
  head: Head<T> & { readonly shown: string },
): Option<T> {
  const { shown, ...rest } = head;
  return { flag, fallback, fallbackText: shown, ...rest, env: head.env };
}

/** A switch, off unless it is given. */
export function off(flag: string, help: string): Option<boolean> {
  const row = { flag, fallback: false, fallbackText: undefined, help, env: undefined };
  return { ...row, placeholder: undefined, read: onOff };
}

/** A duration in ms with a default and an environment variable. */
export function time(
  flag: string,
  fallback: number,
  range: readonly [number, number],
  help: string,
): Option<number> {
  const env = `RAFTALLY_${flag.toUpperCase().replaceAll("-", "_")}`;
  return defaulted(flag, fallback, {
    env,
    placeholder: "TIME",
    shown: showDuration(fallback),
    help,
    read: duration(...range),
  });
}

const ON: readonly string[] = ["true", "yes", "on", "1"];
const OFF: readonly string[] = ["false", "no", "off", "0"];

/** A switch is on when named; a value is understood too, in the words of YAML and of shells. */
function onOff(given: string): ValueResult<boolean> {
  const word = given.toLowerCase();
  return ON.includes(word) || OFF.includes(word) ? good(ON.includes(word)) : bad("true or false");
}
