/** The functions that declare an option, and the options that several commands share. */

import {
  type Address,
  address,
  bearerToken,
  choice,
  duration,
  formatAddress,
  formatDuration,
  id,
  int64,
  invalid,
  name,
  pages,
  path,
  prefixes,
  rate,
  text,
  url,
  urls,
  type ValueResult,
  valid,
  wholeNumber,
} from "./values.ts";

/**
 * The declaration of a command's option. It is used by the parser, the help text, and the tests of the documentation.
 */
export interface Option<T> {
  /** The name of the flag, without the leading dashes. */
  readonly flag: string;
  /** The environment variable that sets this option. Undefined for options that apply only to a single invocation. */
  readonly env: string | undefined;
  /** The name of the value in the help text, such as FILE. It is undefined for a boolean flag. */
  readonly placeholder: string | undefined;
  /** The description in the help text: one or two sentences. */
  readonly help: string;
  readonly fallback: T;
  /** The default as the help text shows it, or undefined to show no default. */
  readonly fallbackText: string | undefined;
  readonly read: (text: string) => ValueResult<T>;
  /** True if the value is a comma-separated list. Repeating the flag then appends to the list. */
  readonly isList?: true;
}

/** The options of a command by name, in the order in which its help lists them. */
export type Options = Readonly<Record<string, Option<unknown>>>;

/** The parsed value of each option, or its default. */
export type Values<O extends Options> = { readonly [Name in keyof O]: O[Name]["fallback"] };

export const DEFAULT_DATA = "./data";

/** The minimum length of the cluster secret. A shorter secret could be guessed. */
export const SECRET_CHARACTERS_MIN = 16;

const LISTEN: Address = { host: "127.0.0.1", port: 4000 };
const LISTEN_PEER: Address = { host: "127.0.0.1", port: 4100 };
const URL: readonly string[] = ["http://127.0.0.1:4000"];

/** The options that several commands use. An option that only one command uses is declared with that command. */
export const SHARED = {
  help: toggle("help", "Show this text."),
  version: toggle("version", "Print the version of raftally and of Node.js."),
  data: defaulted("data", DEFAULT_DATA, {
    env: "RAFTALLY_DATA",
    placeholder: "DIR",
    fallbackLabel: DEFAULT_DATA,
    help: "The data directory. Commands that start or restore a node create it.",
    read: path,
  }),
  id: optional("id", {
    env: "RAFTALLY_ID",
    placeholder: "ID",
    help: "The name of this node: 1 to 32 of a-z, 0-9 and -. Never reuse a name within a cluster.",
    read: id,
  }),
  clusterId: optional("cluster-id", {
    env: "RAFTALLY_CLUSTER_ID",
    placeholder: "NAME",
    help: "The name of the cluster, the same on every member: nodes of different clusters never mix.",
    read: name,
  }),
  listen: defaulted("listen", LISTEN, {
    env: "RAFTALLY_LISTEN",
    placeholder: "HOST:PORT",
    fallbackLabel: formatAddress(LISTEN),
    help: "Where to answer clients. 0.0.0.0:4000 is every IPv4 interface.",
    read: address,
  }),
  listenPeer: defaulted("listen-peer", LISTEN_PEER, {
    env: "RAFTALLY_LISTEN_PEER",
    placeholder: "HOST:PORT",
    fallbackLabel: formatAddress(LISTEN_PEER),
    help: "Where to answer the other nodes.",
    read: address,
  }),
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
  writes: defaulted("writes", "redirect", {
    env: "RAFTALLY_WRITES",
    placeholder: "HOW",
    fallbackLabel: "redirect",
    help:
      "What a follower does with a write. redirect: respond with 307 and the leader's URL. forward: forward it " +
      "to the leader's peer address, for clients that reach only a load balancer or a container's port. Requests " +
      "with a token, an Origin or Prefer: forward, and those in the formats of other services (POST /increment " +
      "and so on), are forwarded in both modes.",
    read: choice("redirect", "forward"),
  }),
  badges: {
    ...toggle(
      "badges",
      "Count visitors: GET /hit/KEY.svg adds 1 to KEY and answers with a picture of the number. Without this, no GET " +
        "ever changes anything.",
    ),
    env: "RAFTALLY_BADGES",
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
      "an address, so clients without a token share one limit behind a proxy. Health checks and metrics do not " +
      "count. A forwarded request counts at the node that received it.",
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
  url: defaulted("url", URL, {
    env: "RAFTALLY_URL",
    placeholder: "URL[,URL]",
    fallbackLabel: URL.join(","),
    help: "The nodes to ask. With several, one of them may be down (health asks only the first).",
    read: urls,
    isList: true,
  }),
  timeout: defaulted("timeout", 5_000, {
    env: "RAFTALLY_TIMEOUT",
    placeholder: "TIME",
    fallbackLabel: "5s",
    help: "Timeout for the whole command, with all retries.",
    read: duration(10, 86_400_000),
  }),
  json: toggle("json", "Print JSON, for programs."),
  max: optional("max", { placeholder: "N", help: "Refuse if the result would be above N.", read: int64 }),
  expires: optional("expires", {
    placeholder: "WHEN",
    help:
      "End the counter then: after a duration such as 1m or 24h, or at a moment such as 2030-01-31T00:00:00Z. The next " +
      "increment begins a new one. An end that the counter has stays.",
    read: text,
  }),
  ifRevision: optional("if-revision", {
    placeholder: "N",
    help: "Refuse unless this is the revision of the counter, as raftally get --json shows it. 0: it must not exist.",
    read: wholeNumber(0, 999_999_999_999_999),
  }),
  ifAbsent: toggle("if-absent", "Only if the counter does not exist yet."),
  ifExists: toggle("if-exists", "Only if the counter exists."),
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
  prefixes: optional("prefix", {
    placeholder: "TEXT[,TEXT]",
    help: "The rights without a PREFIX are only for keys that begin with TEXT; for all keys if not given. Not allowed with operate.",
    read: prefixes,
    isList: true,
  }),
  consistency: defaulted("consistency", "linearizable", {
    placeholder: "WHICH",
    fallbackLabel: "linearizable",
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
    fallbackLabel: "every key",
    help: "Only keys that begin with TEXT.",
    read: text,
  }),
  match: optional("match", {
    placeholder: "GLOB",
    help: "Only keys that match GLOB as a whole: * any text, ? one character, [a-z] one of these, \\ takes the next as it is.",
    read: text,
  }),
  yes: toggle("yes", "Do not ask."),
  limit: optional("limit", {
    placeholder: "N",
    help: "At most N; all of them if not given.",
    read: wholeNumber(1, 1_000_000_000),
  }),
  dryRun: toggle("dry-run", "Change nothing, and print what the change would mean."),
};

/** The options of every command that sends requests to a cluster. */
export const CLIENT_OPTIONS = {
  url: SHARED.url,
  tlsCa: SHARED.tlsCa,
  token: SHARED.token,
  secretFile: SHARED.secretFile,
  secret: SHARED.secret,
  timeout: SHARED.timeout,
  json: SHARED.json,
};

/** The values that configure a client. Only some commands have --data and --consistency. */
export type ClientValues = Values<typeof CLIENT_OPTIONS> &
  Partial<Values<Pick<typeof SHARED, "data" | "consistency">>>;

/** The fields that all kinds of options share. */
type OptionFields<T> = Pick<Option<T>, "help" | "placeholder" | "read" | "isList"> & {
  readonly env?: string;
};

/** Declares an option that is undefined unless it is given. */
export function optional<T>(flag: string, fields: OptionFields<T>): Option<T | undefined> {
  return { flag, fallback: undefined, fallbackText: undefined, ...fields, env: fields.env };
}

/** Declares an option with a default. `fallbackLabel` is how the help text shows the default. */
export function defaulted<T>(
  flag: string,
  fallback: T,
  fields: OptionFields<T> & { readonly fallbackLabel: string },
): Option<T> {
  const { fallbackLabel, ...rest } = fields;
  return { flag, fallback, fallbackText: fallbackLabel, ...rest, env: fields.env };
}

/** Declares a boolean flag, which is false unless it is given. */
export function toggle(flag: string, help: string): Option<boolean> {
  const row = { flag, fallback: false, fallbackText: undefined, help, env: undefined };
  return { ...row, placeholder: undefined, read: parseBoolean };
}

/** Declares a duration option with a default and an environment variable. All numbers are in ms. */
export function durationOption(
  flag: string,
  fallback: number,
  range: readonly [number, number],
  help: string,
): Option<number> {
  const env = `RAFTALLY_${flag.toUpperCase().replaceAll("-", "_")}`;
  return defaulted(flag, fallback, {
    env,
    placeholder: "TIME",
    fallbackLabel: formatDuration(fallback),
    help,
    read: duration(...range),
  });
}

const ON: readonly string[] = ["true", "yes", "on", "1"];
const OFF: readonly string[] = ["false", "no", "off", "0"];

/** Parses the explicit value of a boolean flag or variable. Accepts the usual spellings of YAML and shell scripts. */
function parseBoolean(given: string): ValueResult<boolean> {
  const word = given.toLowerCase();
  return ON.includes(word) || OFF.includes(word) ? valid(ON.includes(word)) : invalid("true or false");
}
