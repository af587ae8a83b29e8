/** Maps the commands and flags of other programs to those of raftally, to suggest corrections. */

/** Commands of redis-cli, etcdctl, kubectl, docker and others, with the equivalent raftally command. */
const COMMAND_ALIASES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    add: "incr",
    bump: "incr",
    count: "incr",
    hit: "incr",
    cat: "get",
    exists: "get",
    read: "get",
    show: "get",
    create: "set",
    write: "set",
    remove: "delete",
    unset: "delete",
    scan: "list",
    total: "sum",
    follow: "watch",
    monitor: "watch",
    subscribe: "watch",
    tail: "watch",
    next: "allocate",
    reserve: "allocate",
    dev: "cluster",
    start: "cluster",
    up: "cluster",
    daemon: "serve",
    node: "serve",
    run: "serve",
    server: "serve",
    describe: "status",
    info: "status",
    nodes: "status",
    ps: "status",
    stats: "status",
    "endpoint status": "status",
    ping: "health",
    "endpoint health": "health",
    check: "doctor",
    diagnose: "doctor",
    members: "member list",
    ratelimit: "limit",
    "rate-limit": "limit",
    throttle: "limit",
    policies: "policy list",
    plans: "plan list",
    apply: "policy apply",
    credit: "grant add",
    grants: "grant list",
    void: "grant void",
    budgets: "budget list",
    webhooks: "webhook list",
    revoke: "token revoke",
    tokens: "token list",
    "move-leader": "member transfer",
    dump: "backup",
    save: "backup",
    "snapshot save": "backup",
    load: "restore",
    "snapshot restore": "restore",
    restart: "rolling-restart",
  }),
);

/** Commands that raftally does not have, each with a hint on what to do instead. */
const COMMAND_HINTS: readonly (readonly [RegExp, string])[] = [
  [
    /^(?:down|quit|shutdown|stop)$/i,
    "stop a local cluster with Ctrl-C in its terminal, or a single node with SIGTERM",
  ],
  [
    /^logs?$/i,
    "raftally cluster writes each node's log to the data directory, and raftally serve prints its log",
  ],
];

export function findCommandHint(word: string): string | undefined {
  return COMMAND_HINTS.find(([alias]) => alias.test(word))?.[1];
}

/** Translates a command line of another program, such as `decr k`. Returns undefined for an unknown alias. */
export function translateAlias(words: readonly string[]): readonly string[] | undefined {
  const [first = "", key, ...after] = words;
  if (/^dec(?:r|rby|rement)?$/i.test(first) && key !== undefined) {
    const [count, ...rest] = after[0] === "--by" ? after.slice(1) : after;
    const isCount = count !== undefined && /^[0-9]+$/.test(count);
    const others = isCount || count === undefined ? rest : [count, ...rest];
    return ["incr", key, "--by", isCount ? `-${count}` : "-1", ...others];
  }
  if (/^reset$/i.test(first) && key !== undefined) return ["set", key, "0", ...words.slice(2)];
  for (const length of [2, 1]) {
    const replacement = COMMAND_ALIASES.get(words.slice(0, length).join(" ").toLowerCase());
    if (replacement !== undefined) return [...replacement.split(" "), ...words.slice(length)];
  }
  return undefined;
}

/** Replaces `-h 10.0.0.1 -p 4000`, as used by redis-cli and psql, with --url. */
export function translateHostFlags(words: readonly string[]): readonly string[] | undefined {
  const hostAt = words.indexOf("-h");
  const host = hostAt < 0 ? undefined : words[hostAt + 1];
  if (host === undefined || !/^(?:localhost|[0-9]+(?:\.[0-9]+){3})$/.test(host)) return undefined;
  const portAt = words.indexOf("-p");
  const port = portAt < 0 ? "4000" : words[portAt + 1];
  const others = words.filter(
    (_, at) => ![hostAt, portAt].some((flag) => flag >= 0 && (at === flag || at === flag + 1)),
  );
  return [...others, "--url", `http://${host}:${port}`];
}

/** For each raftally flag, the names that other programs use for it. */
const FLAG_ALIASES: Readonly<Record<string, readonly string[]>> = {
  url: ["addr", "address", "endpoint", "endpoints", "host", "server", "uri", "H"],
  by: ["amount", "count", "delta", "n", "step", "value"],
  timeout: ["command-timeout", "request-timeout", "wait"],
  data: ["data-dir", "datadir", "dir", "directory"],
  id: ["name", "node-id", "node-name"],
  members: ["initial-cluster", "peers"],
  nodes: ["n", "replicas", "size"],
  match: ["filter", "glob", "pattern"],
  order: ["sort", "sort-by"],
  limit: ["count", "head", "max", "n"],
  cost: ["by", "points", "weight"],
  max: ["limit"],
};

/** A single letter also matches the only known flag that starts with it. */
export function findFlagAlias(name: string, known: readonly string[]): string | undefined {
  const alias = known.find((flag) => FLAG_ALIASES[flag]?.includes(name) === true);
  if (alias !== undefined || name.length > 1) return alias;
  const [only, ...others] = known.filter((flag) => flag.startsWith(name));
  return others.length === 0 ? only : undefined;
}

/** The flags that other programs use to select JSON output, as in `-o json` or `--output=json`. */
export const FORMAT_FLAGS: readonly string[] = ["format", "o", "output", "w", "write-out"];
