/** The table of subcommands: what each is for, what it takes, and lines to try. Parsing and help read it. */

import type { OptionName } from "./options.ts";

/** The words of a command line before its arguments. Two words: a command of a group. */
export type CommandName =
  | "cluster"
  | "rolling-restart"
  | "serve"
  | "incr"
  | "get"
  | "list"
  | "set"
  | "expire"
  | "confirm"
  | "release"
  | "delete"
  | "allocate"
  | "sum"
  | "watch"
  | "top"
  | "status"
  | "health"
  | "doctor"
  | "token create"
  | "token list"
  | "token revoke"
  | "token operator"
  | "access require"
  | "access open"
  | "member list"
  | "member add"
  | "member promote"
  | "member remove"
  | "member replace"
  | "member transfer"
  | "local status"
  | "local kill"
  | "local pause"
  | "local resume"
  | "local restart"
  | "local start"
  | "local wipe"
  | "local cut"
  | "local heal"
  | "import"
  | "export"
  | "backup"
  | "restore"
  | "recover"
  | "skip-entry";

export interface Example {
  readonly does: string;
  readonly line: string;
}

export interface Command {
  readonly name: CommandName;
  /** Other names that are accepted. */
  readonly aliases?: readonly string[];
  /** A line for the list of commands. */
  readonly summary: string;
  /** Paragraphs. */
  readonly about: readonly string[];
  /** Arguments without dashes, in order; one in brackets may be left out. */
  readonly positionals: readonly string[];
  /** Options whose value may be given without the flag, the likeliest first: `incr visits 5`. */
  readonly unflagged?: readonly OptionName[];
  readonly options: readonly OptionName[];
  /** Defaults of this command that differ from those of the option table, as they would be written. */
  readonly defaults?: Readonly<Partial<Record<OptionName, string>>>;
  readonly examples: readonly Example[];
  /** How it can end. */
  readonly exits: readonly ExitName[];
}

/** Commands that share their first word. */
export interface CommandGroup {
  readonly name: string;
  readonly summary: string;
  readonly about: readonly string[];
}

export type ExitName =
  | "done"
  | "failed"
  | "refused"
  | "unknown"
  /** Of what looks and judges. */
  | "healthy"
  | "unhealthy"
  | "blind";

const USUAL_EXITS: readonly ExitName[] = ["done", "failed", "refused"];
/** How a command shows who asks. */
const CREDENTIALS: readonly OptionName[] = ["token", "secretFile", "secret"];
const ASKING: readonly OptionName[] = ["url", "tlsCa", ...CREDENTIALS, "timeout", "json"];
const UNKNOWN_TOO = [...USUAL_EXITS, "unknown"] as const;
/** How `raftally local` finds its cluster. */
const LOCAL: readonly OptionName[] = ["data", "json"];
/** Changes wait until they are done, and a newcomer may have much to copy. */
const CHANGE_DEFAULTS = { timeout: "10m" } as const;
const CHANGING: readonly OptionName[] = ["dryRun", ...ASKING];
/** A change of the tokens cannot be asked for twice, so it gets more time. */
const TOKEN_DEFAULTS = { timeout: "30s" } as const;

/** The rule for keys. */
export const KEY_RULE = "1 to 512 bytes of UTF-8 without control characters";

export const COMMANDS: readonly Command[] = [
  {
    name: "cluster",
    summary: "run a whole cluster on this machine, to try it or to develop against it",
    about: [
      "Starts each node (n1, n2, …) as a process with its own directory and log in the data directory. A " +
        "node that dies is started again. Ctrl-C stops all nodes; the next start continues with every count.",
      "The first start fixes the number of nodes and their ports.",
    ],
    positionals: [],
    unflagged: ["nodes"],
    options: ["nodes", "data", "port", "writes", "badges", "allowOrigin", "rateLimit", "chaos"],
    examples: [
      { does: "three nodes on ports 4000 to 4002", line: "raftally cluster" },
      { does: "three that raftally local may break, as npm start does", line: "raftally cluster --chaos" },
      {
        does: "five of them, elsewhere",
        line: "raftally cluster --nodes 5 --port 7000 --data /var/tmp/five",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "rolling-restart",
    summary: "restart every node of a local cluster, one after the other, while it serves",
    about: [
      "Restarts the nodes of the cluster that raftally cluster runs in the data directory. Each waits " +
        "until the previous one is ready and has caught up. The leader is last, and hands leadership over " +
        "first. Clients that retry notice nothing. Refused while a node is down.",
      "Ctrl-C ends it after the node that is being restarted.",
    ],
    positionals: [],
    options: ["data"],
    examples: [{ does: "after npm install brought a new version", line: "raftally rolling-restart" }],
    exits: USUAL_EXITS,
  },
  {
    name: "serve",
    summary: "run one node",
    about: [
      "With an empty data directory, --members forms a new cluster with the other nodes in the list, and " +
        "--join or --discover joins a running one. With both, the nodes in the list form the cluster and any " +
        "other node joins it, so all nodes can share their settings. A cluster of one node needs " +
        "--new-cluster at its first start.",
      "Later starts continue from the data directory, which holds the id and the cluster, and ignore the " +
        "options for forming and joining. If the addresses of the node change, give the new ones in its row " +
        "of --members, or with --advertise and --advertise-peer; the node tells the others. SIGTERM stops it " +
        "gracefully: it hands leadership over, finishes the requests in flight, and exits with 0.",
    ],
    positionals: [],
    options: [
      "id",
      "clusterId",
      "members",
      "newCluster",
      "foundingWait",
      "listen",
      "listenPeer",
      "listenProbes",
      "listenRedis",
      "httpThreads",
      "tlsCert",
      "tlsKey",
      "tlsOnly",
      "tlsCa",
      "advertise",
      "advertisePeer",
      "dial",
      "join",
      "discover",
      "joinAs",
      "autoremoveAfter",
      "wantedVoters",
      "catchUpLogMb",
      "writes",
      "badges",
      "allowOrigin",
      "rateLimit",
      "exportCounters",
      "data",
      "secret",
      "secretFile",
      "nextSecretFile",
      "heartbeatInterval",
      "electionTimeout",
      "writeTimeout",
      "readTimeout",
      "stopTimeout",
      "logLevel",
      "logFormat",
    ],
    examples: [
      {
        does: "a cluster of one node, for the first time",
        line: "raftally serve --id n1 --cluster-id shop --new-cluster",
      },
      {
        does: "the first of three machines (with the same RAFTALLY_SECRET on each)",
        line:
          "export RAFTALLY_MEMBERS=n1=10.0.0.1:4100@http://10.0.0.1:4000,n2=10.0.0.2:4100@http://10.0.0.2:4000," +
          "n3=10.0.0.3:4100@http://10.0.0.3:4000\n" +
          "raftally serve --id n1 --cluster-id shop --data /var/lib/raftally \\\n" +
          "  --listen 10.0.0.1:4000 --listen-peer 10.0.0.1:4100",
      },
      {
        does: "a fourth one, which joins them, copies everything, and gets a vote",
        line:
          "raftally serve --id n4 --join 10.0.0.1:4100,10.0.0.2:4100 --join-as voter --data /var/lib/raftally \\\n" +
          "  --listen 10.0.0.4:4000 --listen-peer 10.0.0.4:4100",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "incr",
    aliases: ["inc", "increment", "incrby"],
    summary: "add to a counter",
    about: [
      "Prints the value after this increment. Retries at other nodes until it is answered, and never " +
        "counts twice. A counter that does not exist counts as 0.",
      `KEY is ${KEY_RULE}.`,
    ],
    positionals: ["KEY"],
    unflagged: ["by"],
    options: [
      "by",
      "min",
      "max",
      "onLimit",
      "once",
      "expires",
      "hold",
      "renew",
      "per",
      "zone",
      "idempotencyKey",
      ...ASKING,
    ],
    examples: [
      { does: "one more visit", line: "raftally incr visits" },
      { does: "sell two, never more than there are", line: "raftally incr stock:apples --by -2 --min 0" },
      {
        does: "give back as many as were taken, at most 100 in all",
        line: "raftally incr stock:apples --by 2 --max 100 --on-limit saturate",
      },
      { does: "count each visitor once", line: "raftally incr visitors:today --once 203.0.113.7" },
      { does: "at most 100 calls a minute", line: "raftally incr calls:ann --max 100 --expires 1m" },
      { does: "count each day by itself", line: "raftally incr visits --per day --zone Europe/Berlin" },
      {
        does: "reserve two for a quarter of an hour",
        line: "raftally incr stock:apples --by -2 --min 0 --once order-17 --hold 15m",
      },
    ],
    exits: [...USUAL_EXITS, "unknown"],
  },
  {
    name: "get",
    summary: "read a counter",
    about: ["Prints the value. Exits with 1 if the counter was never written.", `KEY is ${KEY_RULE}.`],
    positionals: ["KEY"],
    options: ["per", "zone", "consistency", "minIndex", ...ASKING],
    examples: [
      { does: "the value, with every write that was acknowledged", line: "raftally get visits" },
      { does: "what was counted today", line: "raftally get visits --per day --zone Europe/Berlin" },
      {
        does: "whatever the node has, even without a majority",
        line: "raftally get visits --consistency stale",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "list",
    aliases: ["ls", "keys"],
    summary: "list counters",
    about: [
      "Prints keys and values, by default in byte order of the keys. An argument without a flag is a GLOB " +
        "if it contains one of * ? [ and a prefix otherwise.",
    ],
    positionals: [],
    unflagged: ["match", "prefix"],
    options: ["prefix", "match", "order", "limit", "consistency", "minIndex", ...ASKING],
    examples: [
      { does: "all counters of a group", line: "raftally list --prefix stock:" },
      {
        does: "the ten most visited pages",
        line: "raftally list --match visits:*:page --order -value --limit 10",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "set",
    aliases: ["put"],
    summary: "give a counter a value",
    about: [
      "Prints the value. With a condition, the command is refused if the counter has changed since it was " +
        "read, so two people who set the same counter notice each other. Without --expires, the counter does not end.",
    ],
    positionals: ["KEY", "VALUE"],
    options: ["expires", "ifRevision", "ifAbsent", "ifExists", "idempotencyKey", ...ASKING],
    examples: [
      { does: "begin again", line: "raftally set visits 0" },
      {
        does: "only if nobody changed it since revision 12",
        line: "raftally set price 499 --if-revision 12",
      },
      { does: "only if it is new", line: "raftally set stock:apples 100 --if-absent" },
    ],
    exits: UNKNOWN_TOO,
  },
  {
    name: "expire",
    aliases: ["ttl"],
    summary: "say when a counter ends",
    about: [
      "Prints the moment. WHEN is a duration such as 90s, 1h30m or 24h, a moment such as 2030-01-31T00:00:00Z, or " +
        "never. From then on there is no such counter, and the next increment begins a new one.",
    ],
    positionals: ["KEY", "WHEN"],
    options: ["ifRevision", "idempotencyKey", ...ASKING],
    examples: [
      { does: "gone in an hour", line: "raftally expire visits 1h" },
      { does: "to stay", line: "raftally expire visits never" },
    ],
    exits: UNKNOWN_TOO,
  },
  {
    name: "confirm",
    summary: "keep what a member holds",
    about: [
      "Prints the value. What raftally incr --hold has added for MEMBER stays. Refused once the time of the hold is over.",
    ],
    positionals: ["KEY", "MEMBER"],
    options: ["idempotencyKey", ...ASKING],
    examples: [{ does: "the order is paid", line: "raftally confirm stock:apples order-17" }],
    exits: UNKNOWN_TOO,
  },
  {
    name: "release",
    summary: "give back what a member holds",
    about: [
      "Prints the value. What raftally incr --hold has added for MEMBER is taken back before its time.",
    ],
    positionals: ["KEY", "MEMBER"],
    options: ["idempotencyKey", ...ASKING],
    examples: [{ does: "the order is cancelled", line: "raftally release stock:apples order-17" }],
    exits: UNKNOWN_TOO,
  },
  {
    name: "delete",
    aliases: ["del", "rm"],
    summary: "remove a counter, with the members that --once has counted",
    about: [
      "Prints 0. Deleting a counter that does not exist succeeds.",
      "With --prefix or --match in place of KEY it says how many counters there are, and asks before it deletes them.",
    ],
    positionals: ["[KEY]"],
    options: ["prefix", "match", "dryRun", "yes", "ifRevision", "ifExists", "idempotencyKey", ...ASKING],
    examples: [
      { does: "visits is gone", line: "raftally delete visits" },
      { does: "see how many a pattern matches", line: "raftally delete --match 'test:*' --dry-run" },
      { does: "all below a prefix", line: "raftally delete --prefix test: --yes" },
    ],
    exits: UNKNOWN_TOO,
  },
  {
    name: "allocate",
    summary: "reserve the next numbers of a counter",
    about: [
      "Prints the first and the last number. No other caller gets them. A new counter begins at 1. For " +
        "order numbers, for example: a program takes a hundred at once and hands them out by itself. Numbers " +
        "that it does not hand out stay unused.",
    ],
    positionals: ["KEY", "COUNT"],
    options: ["max", "idempotencyKey", ...ASKING],
    examples: [{ does: "a hundred order numbers", line: "raftally allocate orders 100" }],
    exits: UNKNOWN_TOO,
  },
  {
    name: "sum",
    summary: "sum up the counters below a prefix",
    about: [
      "Prints the exact sum of all counters whose key begins with PREFIX, at one moment. With --depth, " +
        "prints a table of the groups below the prefix, with the number of counters in each.",
    ],
    positionals: ["[PREFIX]"],
    options: ["depth", "consistency", "minIndex", ...ASKING],
    examples: [
      { does: "all visits", line: "raftally sum visits:" },
      { does: "by site", line: "raftally sum visits: --depth 1" },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "watch",
    summary: "print changes as they happen",
    about: [
      "Prints a line with the new value for each change of one counter, of those with a --prefix, or of " +
        "all. Changes of one counter within 50 ms become one line. If the node dies, the watch continues at " +
        "another one without a gap. Ends with Ctrl-C, after --limit changes, or after --timeout: then with " +
        "exit code 1 if fewer changes came than --limit. RAFTALLY_TIMEOUT does not end it.",
      "With --json each line is an event: open, change (with the range of revisions that it stands for), " +
        "or resync (changes may have been missed).",
    ],
    positionals: ["[KEY]"],
    options: ["prefix", "after", "limit", "consistency", ...ASKING],
    examples: [
      { does: "one counter", line: "raftally watch visits" },
      {
        does: "the next ten changes of a group, for a program",
        line: "raftally watch --prefix stock: --limit 10 --json",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "top",
    summary: "show the greatest counters, and how fast they grow",
    about: [
      "Shows the greatest counters, and how much each and the sum of all grew per second since the " +
        "previous reading. Ends with Ctrl-C, or after --timeout.",
    ],
    positionals: [],
    unflagged: ["limit"],
    options: ["prefix", "match", "limit", "interval", "justOnce", "consistency", ...ASKING],
    defaults: { limit: "20" },
    examples: [
      { does: "all counters", line: "raftally top" },
      {
        does: "the five most visited, for a program",
        line: "raftally top --prefix visits: --limit 5 --once --json",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "status",
    summary: "show the nodes of a cluster: who leads, who is behind, who is down",
    about: ["Asks the given nodes and those that they name. Exits with 1 if there is no leader."],
    positionals: [],
    unflagged: ["url"],
    options: ASKING,
    examples: [{ does: "the local cluster", line: "raftally status" }],
    exits: USUAL_EXITS,
  },
  {
    name: "health",
    summary: "ask one node whether it can serve; exits with 0 or 1",
    about: ["For supervisors and containers. Asks one node: of several URLs only the first counts."],
    positionals: [],
    unflagged: ["url"],
    options: ["live", "url", "tlsCa", "timeout"],
    examples: [
      { does: "can it serve?", line: "raftally health" },
      { does: "does the process run?", line: "raftally health --live" },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "doctor",
    summary: "look at a running cluster or a data directory, and say what is wrong and what to do",
    about: [
      "Asks the given nodes and those that they name, and compares their answers: leader, lag, " +
        "reachability, clocks, versions, digests, fsync times. With --data it also checks a data directory, " +
        "of one node or of a local cluster, and measures the disk, whether the node runs or not; without " +
        "--url it does only that. It changes nothing.",
      "Each finding says what is wrong, what to do, and which section of docs/operations.md explains more; " +
        "every node serves that page at /docs/operations. Exits with 0 if all is well, 1 if something is " +
        "wrong, 2 if it could not look.",
    ],
    positionals: [],
    unflagged: ["url"],
    options: ["data", ...ASKING],
    examples: [
      { does: "the local cluster", line: "raftally doctor" },
      {
        does: "a cluster, and the directory of the node on this machine",
        line: "raftally doctor --url http://10.0.0.1:4000 --data /var/lib/raftally",
      },
      {
        does: "only a directory, of a node that does not start",
        line: "raftally doctor --data /var/lib/raftally",
      },
    ],
    exits: ["healthy", "unhealthy", "blind"],
  },
  {
    name: "token create",
    aliases: ["token add", "token new"],
    summary: "make a token for a client, and print it",
    about: [
      "Prints the token alone on standard output, so that it can be put into a variable. It cannot be shown again.",
      "NAME is 1 to 64 of a-z, 0-9, dot, _ and -.",
    ],
    positionals: ["NAME"],
    unflagged: ["may"],
    options: ["may", "prefixes", "tokenExpires", "data", ...ASKING],
    defaults: TOKEN_DEFAULTS,
    examples: [
      {
        does: "may count in keys that begin with stock:",
        line: "raftally token create shop --may count --prefix stock:",
      },
      {
        does: "may also read everything, for 90 days",
        line: "raftally token create till --may read,count=stock: --expires 90d",
      },
    ],
    exits: UNKNOWN_TOO,
  },
  {
    name: "token list",
    aliases: ["token ls"],
    summary: "show the tokens, what each allows, and when it was last used",
    about: [
      "Also says what is allowed without a token. Nodes remember the last use of a token until they are restarted.",
    ],
    positionals: [],
    unflagged: ["url"],
    options: ["data", ...ASKING],
    examples: [{ does: "the tokens of the local cluster", line: "raftally token list" }],
    exits: USUAL_EXITS,
  },
  {
    name: "token revoke",
    aliases: ["token rm", "token delete", "token remove"],
    summary: "end a token",
    about: ["From then on the cluster does not know it."],
    positionals: ["NAME"],
    options: ["data", ...ASKING],
    defaults: TOKEN_DEFAULTS,
    examples: [{ does: "shop has to ask for another one", line: "raftally token revoke shop" }],
    exits: UNKNOWN_TOO,
  },
  {
    name: "token operator",
    summary: "print the token that allows everything",
    about: [
      "It follows from the secret of the cluster, and changes with it. Asks no node. For programs that operate a cluster; " +
        "commands that know the secret make it by themselves.",
    ],
    positionals: [],
    options: ["data", "secretFile", "secret"],
    examples: [
      { does: "of the local cluster", line: "raftally token operator" },
      { does: "of another one", line: "raftally token operator --secret-file /etc/raftally.secret" },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "access require",
    summary: "refuse clients that show no token",
    about: [
      "From then on each request needs a token that allows it. Make the tokens first: clients without one are refused at once. " +
        "The operator's token always works.",
    ],
    positionals: [],
    options: ["anyoneMay", "prefixes", "data", ...ASKING],
    defaults: TOKEN_DEFAULTS,
    examples: [
      { does: "nothing without a token", line: "raftally access require" },
      {
        does: "except to count page views",
        line: "raftally access require --anyone-may count --prefix views:",
      },
    ],
    exits: UNKNOWN_TOO,
  },
  {
    name: "access open",
    summary: "allow everything without a token again",
    about: ["Tokens stay, and limit nobody."],
    positionals: [],
    options: ["data", ...ASKING],
    defaults: TOKEN_DEFAULTS,
    examples: [{ does: "as at the beginning", line: "raftally access open" }],
    exits: UNKNOWN_TOO,
  },
  {
    name: "member list",
    aliases: ["member ls"],
    summary: "show the members: who votes, who leads, who is reached, who catches up",
    about: [
      "Asks the leader, which knows the progress of all members, or without a leader the given node. Also " +
        "prints how many voters may fail.",
    ],
    positionals: [],
    unflagged: ["url"],
    options: ASKING,
    examples: [{ does: "the members of the local cluster", line: "raftally member list" }],
    exits: USUAL_EXITS,
  },
  {
    name: "member add",
    summary: "add a waiting node, as a learner without a vote",
    about: [
      "URL is the client address of a new node, which was started with raftally serve --join and an empty " +
        "data directory. The node becomes a learner. When this command ends it has copied everything, and " +
        "raftally member promote can give it a vote.",
      "Only a node that was started with --join-as wait needs this command. Others join by themselves.",
    ],
    positionals: ["URL"],
    options: CHANGING,
    defaults: CHANGE_DEFAULTS,
    examples: [
      {
        does: "start a fourth node, which waits, and add it from another terminal",
        line:
          "raftally serve --id n4 --join 10.0.0.1:4100 --join-as wait --listen 10.0.0.4:4000 --listen-peer 10.0.0.4:4100\n" +
          "raftally member add http://10.0.0.4:4000 --url http://10.0.0.1:4000",
      },
      { does: "what it would mean", line: "raftally member add http://10.0.0.4:4000 --dry-run" },
    ],
    exits: [...USUAL_EXITS, "unknown"],
  },
  {
    name: "member promote",
    summary: "give a learner a vote",
    about: [
      "Waits until the learner has caught up. Promote two learners to keep the number of voters odd: 3 " +
        "voters tolerate 1 failure, 4 voters 1, 5 voters 2.",
    ],
    positionals: ["ID"],
    options: CHANGING,
    defaults: CHANGE_DEFAULTS,
    examples: [{ does: "n4 gets a vote", line: "raftally member promote n4" }],
    exits: [...USUAL_EXITS, "unknown"],
  },
  {
    name: "member remove",
    aliases: ["member rm", "member delete"],
    summary: "remove a voter or a learner, for good",
    about: [
      "The node may be down. If it is up, its process stops by itself; if it leads, another node takes " +
        "over. Its id and its data directory can never be used again: a new node takes a new id. Refused if " +
        "the remaining reachable voters would be no majority.",
    ],
    positionals: ["ID"],
    options: CHANGING,
    defaults: CHANGE_DEFAULTS,
    examples: [
      { does: "what it would mean", line: "raftally member remove n2 --dry-run" },
      { does: "n2 leaves", line: "raftally member remove n2" },
    ],
    exits: [...USUAL_EXITS, "unknown"],
  },
  {
    name: "member replace",
    summary: "replace a lost or old node by a new one, in one change",
    about: [
      "NEW is the id of a learner, or the URL of a node that waits to be added. When NEW has joined and " +
        "caught up, one change gives it the vote of OLD and removes OLD, so the number of voters never " +
        "drops. OLD may be up, down or lost. Afterwards it can be switched off, and can never come back.",
    ],
    positionals: ["OLD", "NEW"],
    options: CHANGING,
    defaults: CHANGE_DEFAULTS,
    examples: [
      {
        does: "the disk of n2 is lost: start n4 on a new one, and put it in the place of n2",
        line:
          "raftally serve --id n4 --join 10.0.0.1:4100 --listen 10.0.0.2:4000 --listen-peer 10.0.0.2:4100\n" +
          "raftally member replace n2 n4 --url http://10.0.0.1:4000",
      },
    ],
    exits: [...USUAL_EXITS, "unknown"],
  },
  {
    name: "member transfer",
    summary: "hand leadership to another voter",
    about: [
      "To ID, or to the voter with the most complete log. Writes wait for a few milliseconds. A node that " +
        "is stopped with SIGTERM does this by itself.",
    ],
    positionals: ["[ID]"],
    options: ASKING,
    defaults: { timeout: "30s" },
    examples: [
      { does: "any other voter", line: "raftally member transfer" },
      { does: "n2", line: "raftally member transfer n2" },
    ],
    exits: [...USUAL_EXITS, "unknown"],
  },
  {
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
    options: [
      "add",
      "ifAbsent",
      "keyColumn",
      "valueColumn",
      "decimalMark",
      "match",
      "dryRun",
      "yes",
      ...ASKING,
    ],
    defaults: CHANGE_DEFAULTS,
    examples: [
      { does: "give counters the values of a spreadsheet", line: "raftally import stock.csv" },
      {
        does: "copy the counters of a Redis",
        line: "raftally import redis://127.0.0.1:6379 --match 'visits:*'",
      },
      {
        does: "add what another program has counted",
        line: "raftally import views.csv --add --key-column page --value-column views",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "export",
    summary: "write counters to a file for a spreadsheet or another program",
    about: [
      "Writes keys, values and ends, all as they were at one moment: as CSV, TSV, JSON Lines or JSON, by the ending of FILE or " +
        "--format. Without FILE to standard output. Values are exact.",
      "In CSV and TSV, keys that a spreadsheet would take for a formula get an apostrophe in front.",
    ],
    positionals: ["[FILE]"],
    options: ["prefix", "match", "format", "fromBackup", ...ASKING],
    defaults: CHANGE_DEFAULTS,
    examples: [
      { does: "a file for a spreadsheet", line: "raftally export stock.csv --prefix stock:" },
      {
        does: "single counters out of a backup",
        line: "raftally export --from-backup counts.backup --match 'visits:*' --format jsonl",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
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
    options: ["every", "keep", "handOn", ...ASKING],
    defaults: CHANGE_DEFAULTS,
    examples: [
      { does: "the local cluster", line: "raftally backup counts.backup" },
      {
        does: "four a day, kept for a week",
        line: "raftally backup /var/backups/raftally --every 6h --keep 28",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "restore",
    summary: "make the data directory of a new cluster's first node from a backup",
    about: [
      "Verifies the file first, which may be compressed with gzip. The directory must be empty or not " +
        "exist. The new cluster has one member and needs a name that was never used before: nodes of the old " +
        "cluster can never join it. Start the node, then let others join.",
      "Access tokens that were revoked after the backup are valid again, unless all are left out.",
    ],
    positionals: ["FILE"],
    options: [
      "data",
      "id",
      "clusterId",
      "listen",
      "listenPeer",
      "advertise",
      "advertisePeer",
      "withoutTokens",
      "json",
    ],
    examples: [
      {
        does: "the first node of a new cluster, with every count of the backup",
        line:
          "raftally restore counts.backup --data ./restored --id r1 --cluster-id shop-2\n" +
          "raftally serve --data ./restored --id r1 --cluster-id shop-2",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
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
    options: ["data", "clusterId", "yesLoseData", "json"],
    examples: [{ does: "asks, and then does it", line: "raftally recover --data /var/lib/raftally" }],
    exits: USUAL_EXITS,
  },
  {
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
    options: ["data", "index", "chainHash", "force", "json"],
    examples: [
      {
        does: "skip entry 5120",
        line: "raftally skip-entry --data /var/lib/raftally --index 5120 --chain-hash 2740581193046712",
      },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "local status",
    summary: "show the processes of the nodes, and which links are cut",
    about: [
      "Shows the launcher's view of its processes. raftally status shows the nodes' view of the cluster.",
    ],
    positionals: [],
    examples: [{ does: "which are up?", line: "raftally local status" }],
    options: LOCAL,
    exits: USUAL_EXITS,
  },
  {
    name: "local kill",
    summary: "kill a node as a power failure would, for 10 s",
    about: [
      "Uses SIGKILL. The launcher starts the node again after 10 s, or at once with raftally local start.",
    ],
    examples: [
      { does: "another node leads within a second", line: "raftally local kill leader" },
      { does: "kill n2", line: "raftally local kill n2" },
    ],
    positionals: ["NODE"],
    options: LOCAL,
    exits: USUAL_EXITS,
  },
  {
    name: "local pause",
    summary: "pause a node, so that it does not answer",
    about: [
      "Uses SIGSTOP. A paused leader still believes that it leads when it resumes, until it hears of a " +
        "newer term.",
    ],
    examples: [{ does: "a leader that hangs", line: "raftally local pause leader" }],
    positionals: ["NODE"],
    options: LOCAL,
    exits: USUAL_EXITS,
  },
  {
    name: "local resume",
    summary: "resume a paused node",
    about: ["Uses SIGCONT."],
    examples: [{ does: "n2 goes on", line: "raftally local resume n2" }],
    positionals: ["NODE"],
    options: LOCAL,
    exits: USUAL_EXITS,
  },
  {
    name: "local restart",
    summary: "stop a node gracefully and start it again, or start it if it is down",
    about: [
      "It hands leadership over first. raftally rolling-restart does this to all of them, one after the other.",
    ],
    examples: [{ does: "restart n2", line: "raftally local restart n2" }],
    positionals: ["NODE"],
    options: LOCAL,
    exits: USUAL_EXITS,
  },
  {
    name: "local start",
    summary: "start a node that was killed, before the launcher does",
    about: ["Refused if it runs."],
    examples: [{ does: "n2 comes back", line: "raftally local start n2" }],
    positionals: ["NODE"],
    options: LOCAL,
    exits: USUAL_EXITS,
  },
  {
    name: "local wipe",
    summary: "destroy a node with its data, and put a fresh one in its place",
    about: [
      "Kills the node, deletes its directory, and starts a node with a new id at the same addresses. The " +
        "new node joins, copies everything, and gets the vote of the old one. Prints the new id; raftally " +
        "local status shows its progress. Refused if the other nodes are too few to hold every count.",
    ],
    examples: [{ does: "the disk of n2 is lost", line: "raftally local wipe n2" }],
    positionals: ["NODE"],
    options: LOCAL,
    exits: USUAL_EXITS,
  },
  {
    name: "local cut",
    summary: "cut the links between groups of nodes",
    about: [
      "A GROUP is one or more ids, separated by commas. Cuts every link between nodes of different groups, " +
        "and heals all others. A single group is cut off from all other nodes. Clients still reach every " +
        "node.",
    ],
    positionals: ["GROUP", "[GROUP]", "[GROUP]"],
    options: ["oneWay", ...LOCAL],
    examples: [
      { does: "n1 on one side, the other two on the other", line: "raftally local cut n1 n2,n3" },
      { does: "n1 hears the others, but they do not hear n1", line: "raftally local cut n1 n2,n3 --one-way" },
    ],
    exits: USUAL_EXITS,
  },
  {
    name: "local heal",
    summary: "make every link whole again",
    about: ["Undoes every cut."],
    positionals: [],
    examples: [{ does: "no link is cut", line: "raftally local heal" }],
    options: LOCAL,
    exits: USUAL_EXITS,
  },
];

export const GROUPS: readonly CommandGroup[] = [
  {
    name: "token",
    summary: "make, list and revoke the tokens of clients",
    about: [
      "A token says what a client may do, and with which keys. It limits nobody until raftally access require.",
      "These commands need the secret of the cluster, or a token that may operate. For a cluster that runs in ./data they find " +
        "it by themselves.",
    ],
  },
  {
    name: "access",
    summary: "say what is allowed without a token",
    about: [
      "At first everything is allowed. raftally token list shows what is allowed at the moment, and the tokens.",
    ],
  },
  {
    name: "local",
    summary: "break a local cluster on purpose: kill, pause, wipe and cut off its nodes",
    about: [
      "For a cluster on this machine that was started with raftally cluster --chaos, or npm start. " +
        "Whatever you break here, its counts stay exact.",
      "NODE is an id such as n1, or leader. Only the owner of the data directory can use these commands.",
    ],
  },
  {
    name: "member",
    summary: "see who belongs to a cluster, and change that while it runs",
    about: [
      "A cluster needs a majority of its voters: 3 voters tolerate 1 failure, 5 tolerate 2; an even number " +
        "tolerates no more than the odd number below it. A learner copies everything and has no vote. Each " +
        "voter begins as a learner, so a new node never weakens the cluster. Changes are made one at a time, " +
        "and clients do not notice them.",
      "Ids are never reused: a node that lost its disk comes back under a new id, with raftally member " +
        "replace.",
    ],
  },
];

/** The process's exit codes. */
export const EXIT: Readonly<Record<ExitName, number>> = {
  done: 0,
  failed: 1,
  refused: 2,
  unknown: 3,
  healthy: 0,
  unhealthy: 1,
  blind: 2,
};

export const EXIT_MEANINGS: Readonly<Record<ExitName, string>> = {
  done: "done",
  failed: "it failed while running, or the cluster said no",
  refused: "the command line, the configuration or the data directory is wrong: nothing was started",
  unknown: "it may or may not have been done, because an answer was lost; the output says how to find out",
  healthy: "nothing is wrong",
  unhealthy: "something is wrong: what, and what to do, is printed",
  blind: "it could not look: no node answered, there is no such directory, or the command line is not right",
};
