/**
 * The table of Redis commands, with each command's implementation and its metadata for `COMMAND`. The arity checks and
 * the table in docs/reference/redis.md are derived from this table.
 */

import type { Permission } from "../node/access/index.ts";
import * as counting from "./counting.ts";
import * as hashes from "./hashes.ts";
import {
  arityError,
  CommandError,
  type CommandInput,
  type OperationPlan,
  type Plan,
  SHOWN_MAX,
  shown,
  unknownSubcommand,
} from "./plan.ts";
import { REDIS_ERRORS } from "./redis-errors.ts";
import { array, bulk, bytesOf, integer, map, OK, type Protocol, simple } from "./replies.ts";
import * as scripts from "./script-commands.ts";
import type { Session } from "./session.ts";
import { findDataType, ONLY_COUNTERS } from "./unsupported.ts";

type Planner = (input: CommandInput, session: Session) => Plan;

/** Plans a command on counters. Such a command needs no session, so scripts can call it. */
type CounterPlanner = (input: CommandInput) => OperationPlan;

export interface CommandRow<P extends Planner = Planner> {
  readonly name: string;
  /** The number of arguments including the command's name, as in `COMMAND`. A negative number is a minimum. */
  readonly arity: number;
  readonly flags: readonly ("write" | "readonly" | "fast" | "loading" | "noscript" | "denyoom")[];
  /** The positions of the keys among the arguments: the first, the last (from the end if negative), and the step. */
  readonly keys: readonly [first: number, last: number, step: number];
  /** The permissions that the command needs on its keys. Some options need more, such as `GET` in `SET`. */
  readonly needs: readonly Permission[];
  readonly description: string;
  readonly plan: P;
}

type Group = "counting" | "hashes" | "keys" | "connection" | "transactions" | "server";

const ONE_KEY = [1, 1, 1] as const;
const ALL_KEYS = [1, -1, 1] as const;
const PAIRS = [1, -1, 2] as const;
const NO_KEYS = [0, 0, 0] as const;
const WRITE = ["write", "denyoom", "fast"] as const;
const READ = ["readonly", "fast"] as const;
const FREE = ["loading", "fast"] as const;

function row<P extends Planner>(
  name: string,
  arity: number,
  [flags, keys, ...needs]: readonly [CommandRow["flags"], CommandRow["keys"], ...CommandRow["needs"]],
  description: string,
  plan: P,
): CommandRow<P> {
  return { name, arity, flags, keys, needs, description, plan };
}

const increment = [WRITE, ONE_KEY, "increment"] as const;
const count = [WRITE, ONE_KEY, "count"] as const;
const write = [WRITE, ONE_KEY, "write"] as const;
const exchange = [WRITE, ONE_KEY, "read", "write"] as const;
const read = [READ, ONE_KEY, "read"] as const;
const script = [["noscript"], NO_KEYS] as const;
const free = [FREE, NO_KEYS] as const;

const COUNTING: readonly CommandRow<CounterPlanner>[] = [
  row("incr", 2, increment, "Adds 1.", counting.incr),
  row("decr", 2, count, "Subtracts 1.", counting.decr),
  row(
    "incrby",
    3,
    increment,
    "Adds an amount. An amount below 1 or above 100 needs the `count` permission.",
    counting.incrby,
  ),
  row("decrby", 3, count, "Subtracts an amount.", counting.decrby),
  row(
    "increx",
    -2,
    increment,
    "Adds an amount, and returns the new value and the amount added. Options: `BYINT LBOUND UBOUND SATURATE EX PX EXAT PXAT PERSIST ENX IDMP`. You need the `count` permission to set a limit or a TTL, or to add an amount below 1 or above 100.",
    counting.increx,
  ),
  row("incrbyfloat", 3, count, "Adds a [decimal number](#strings-floats-and-hashes).", counting.incrbyfloat),
  row("get", 2, read, "Returns the value.", counting.get),
  row("set", -3, write, "Sets the value. Options: `NX XX GET EX PX EXAT PXAT KEEPTTL`.", counting.set),
  row("setnx", 3, write, "Sets the value if the key does not exist.", counting.setnx),
  row("setex", 4, write, "Sets the value and a TTL in seconds.", counting.setex),
  row("psetex", 4, write, "Sets the value and a TTL in milliseconds.", counting.psetex),
  row("getset", 3, exchange, "Sets the value, and returns the old value.", counting.getset),
  row("getdel", 2, exchange, "Deletes the key, and returns its value.", counting.getdel),
  row(
    "getex",
    -2,
    [WRITE, ONE_KEY, "read"],
    "Returns the value. Setting or removing the TTL also needs the `write` permission.",
    counting.getex,
  ),
  row("mget", -2, [READ, ALL_KEYS, "read"], "Reads several keys atomically.", counting.mget),
  row("mset", -3, [WRITE, PAIRS, "write"], "Sets several keys atomically.", counting.mset),
  row("msetnx", -3, [WRITE, PAIRS, "write"], "Sets several keys if none of them exists.", counting.msetnx),
  row("strlen", 2, read, "Returns the length of the value.", counting.strlen),
];

const ON_HASHES: readonly CommandRow<CounterPlanner>[] = [
  row("hget", 3, read, "Returns a field.", hashes.hget),
  row("hmget", -3, read, "Returns several fields.", hashes.hmget),
  row("hgetall", 2, read, "Returns all names and values.", hashes.hgetall),
  row("hkeys", 2, read, "Returns all names.", hashes.hkeys),
  row("hvals", 2, read, "Returns all values.", hashes.hvals),
  row("hlen", 2, read, "Counts the fields.", hashes.hlen),
  row("hexists", 3, read, "Tests for a field.", hashes.hexists),
  row("hset", -4, write, "Sets fields.", hashes.hset("hset")),
  row("hmset", -4, write, "Sets fields.", hashes.hset("hmset")),
  row("hsetnx", 4, write, "Sets a new field.", hashes.hset("hsetnx")),
  row("hdel", -3, [["write", "fast"], ONE_KEY, "write"], "Deletes fields.", hashes.hdel),
  row("hincrby", 4, count, "Adds an integer to a field.", hashes.hincrby),
  row("hincrbyfloat", 4, count, "Adds a decimal number to a field.", hashes.hincrbyfloat),
];

const ON_KEYS: readonly CommandRow<CounterPlanner>[] = [
  row("del", -2, [["write"], ALL_KEYS, "write"], "Deletes keys.", counting.del),
  row("unlink", -2, [["write", "fast"], ALL_KEYS, "write"], "Deletes keys, like `DEL`.", counting.del),
  row("exists", -2, [READ, ALL_KEYS, "read"], "Returns how many of the keys exist.", counting.existing),
  row("touch", -2, [READ, ALL_KEYS, "read"], "Returns how many of the keys exist.", counting.existing),
  row("type", 2, read, "Returns `string`, `hash` or `none`.", counting.type),
  row(
    "expire",
    -3,
    write,
    "Sets the TTL in seconds. Options: `NX XX GT LT`.",
    counting.expire("EX", "expire"),
  ),
  row("pexpire", -3, write, "Sets the TTL in milliseconds.", counting.expire("PX", "pexpire")),
  row(
    "expireat",
    -3,
    write,
    "Sets the expiry as a Unix time in seconds.",
    counting.expire("EXAT", "expireat"),
  ),
  row(
    "pexpireat",
    -3,
    write,
    "Sets the expiry as a Unix time in milliseconds.",
    counting.expire("PXAT", "pexpireat"),
  ),
  row("persist", 2, write, "Removes the TTL.", counting.persist),
  row("ttl", 2, read, "Returns the remaining TTL in seconds.", counting.ttl),
  row("pttl", 2, read, "Returns the remaining TTL in milliseconds.", counting.pttl),
  row("expiretime", 2, read, "Returns the expiry as a Unix time in seconds.", counting.expiretime),
  row("pexpiretime", 2, read, "Returns the expiry as a Unix time in milliseconds.", counting.pexpiretime),
];

export const COUNTER_COMMANDS: ReadonlyMap<string, CommandRow<CounterPlanner>> = new Map(
  [...COUNTING, ...ON_HASHES, ...ON_KEYS].map((command) => [command.name, command]),
);

export const COMMANDS: Readonly<Record<Group, readonly CommandRow[]>> = {
  counting: COUNTING,
  hashes: ON_HASHES,
  keys: [
    ...ON_KEYS,
    row(
      "scan",
      -2,
      [["readonly"], NO_KEYS, "read"],
      "Lists keys, one page at a time. Options: `MATCH COUNT TYPE`.",
      (input, session) => session.keyspace.scan(input, session.runner),
    ),
    row(
      "keys",
      2,
      [["readonly"], NO_KEYS, "read"],
      "Lists the keys that match a glob pattern. Fails if more than 100,000 keys match.",
      (input, session) => session.keyspace.keys(input, session.runner),
    ),
    row(
      "dbsize",
      1,
      [READ, NO_KEYS, "read"],
      "Returns the number of keys in the selected database.",
      (input, session) => session.keyspace.size(input, session.runner),
    ),
  ],
  transactions: [
    row("multi", 1, free, "Starts a [transaction](#transactions).", (_, session) => session.multi()),
    row("exec", 1, free, "Executes the transaction.", (input, session) => session.exec(input)),
    row("discard", 1, free, "Discards the transaction.", (_, session) => session.discard()),
    row(
      "watch",
      -2,
      [["fast"], ALL_KEYS, "read"],
      "Makes `EXEC` abort if one of the keys [has changed](#transactions).",
      (input, session) => session.watch(input),
    ),
    row("unwatch", 1, free, "Stops watching all keys.", (_, session) => session.unwatch()),
    row("eval", -3, script, "Runs a [Lua script](#scripts).", scripts.evalText(false)),
    row(
      "evalsha",
      -3,
      script,
      "Runs a cached script, identified by its SHA-1 hash.",
      scripts.evalHash(false),
    ),
    row("eval_ro", -3, script, "Runs a script that cannot write.", scripts.evalText(true)),
    row("evalsha_ro", -3, script, "Runs a cached script that cannot write.", scripts.evalHash(true)),
    row(
      "script",
      -2,
      script,
      "Manages the [script cache](#script-cache). Subcommands: `LOAD EXISTS FLUSH KILL`.",
      scripts.script,
    ),
  ],
  connection: [
    row("hello", -1, free, "Selects the protocol version, RESP2 or RESP3.", (input, session) =>
      session.hello(input),
    ),
    row("ping", -1, free, "Returns `PONG`, or the given message.", ({ args, protocol }, { channels }) => {
      if (args.length > 1) throw arityError("ping");
      const [text] = args;
      return channels.pong(protocol, text ?? "") ?? (text === undefined ? simple("PONG") : bulk(text));
    }),
    row("echo", 2, free, "Returns the given message.", ({ args }) => bulk(args[0] ?? "")),
    row("select", 2, free, "Selects a [database](#databases) from 0 to 15.", (input, session) =>
      session.select(input),
    ),
    row(
      "auth",
      -2,
      free,
      "Authenticates with an API token as the password. The user name is ignored.",
      (input, session) => session.auth(input),
    ),
    row(
      "client",
      -2,
      free,
      "Identifies the connection. Subcommands: `ID SETNAME GETNAME SETINFO`.",
      (input, session) => session.client(input),
    ),
    row(
      "subscribe",
      -2,
      free,
      "Subscribes to channels. Only [Sentinel](#sentinel) messages are published.",
      (input, session) => session.subscribe("channels", input),
    ),
    row("unsubscribe", -1, free, "Unsubscribes from channels.", (input, { channels }) =>
      channels.remove("channels", input),
    ),
    row("psubscribe", -2, free, "Subscribes to channel patterns.", (input, session) =>
      session.subscribe("patterns", input),
    ),
    row("punsubscribe", -1, free, "Unsubscribes from channel patterns.", (input, { channels }) =>
      channels.remove("patterns", input),
    ),
    row("readonly", 1, free, "Does nothing. Reads stay linearizable.", () => OK),
    row("readwrite", 1, free, "Does nothing.", () => OK),
    row("reset", 1, free, "Resets the connection to its initial state.", (_, session) => session.reset()),
    row("quit", -1, free, "Closes the connection.", (_, session) => session.quit()),
  ],
  server: [
    row("command", -1, free, "Describes the supported commands.", ({ args, protocol }) =>
      commandInfo(args, protocol),
    ),
    row("info", -1, free, "Returns information and statistics about the node.", (input, session) =>
      session.info(input),
    ),
    row(
      "config",
      -2,
      free,
      "`CONFIG GET` returns an empty result. `CONFIG SET` is refused.",
      ({ args, protocol }) => {
        const [what = "", name = ""] = args;
        if (what.toLowerCase() === "get" && args.length > 1) return map(protocol, []);
        if (what.toLowerCase() !== "set") throw unknownSubcommand("CONFIG", what);
        throw new CommandError(REDIS_ERRORS.unknownSetting(shown(name)));
      },
    ),
    row("time", 1, free, "Returns the time on this node's clock.", () => {
      const seconds = Math.floor(Date.now() / 1_000);
      const ms = Date.now() % 1_000;
      return array([bulk(`${seconds}`), bulk(`${ms * 1_000}`)]);
    }),
    row("role", 1, free, "Returns `master`, because every node accepts writes.", () =>
      array([bulk("master"), integer(0), array([])]),
    ),
    row(
      "sentinel",
      -2,
      free,
      "[Names the leader](#sentinel). Subcommands: `GET-MASTER-ADDR-BY-NAME MASTER MASTERS SENTINELS REPLICAS SLAVES`.",
      (input, session) => session.sentinel.plan(input),
    ),
    row(
      "wait",
      3,
      free,
      "Returns immediately, because every acknowledged write is already on a majority of the nodes.",
      (_, session) => session.wait(),
    ),
  ],
};

const BY_NAME: ReadonlyMap<string, CommandRow> = new Map(
  Object.values(COMMANDS)
    .flat()
    .map((command) => [command.name, command]),
);

/** The commands by their names in upper and in lower case, so that the usual spellings need no conversion. */
const BY_SPELLING: ReadonlyMap<string, CommandRow> = new Map(
  [...BY_NAME].flatMap(([name, command]) => [
    [name, command],
    [name.toUpperCase(), command],
  ]),
);

/**
 * Looks up the command of a request.
 * @throws {CommandError} if the command is unknown or has the wrong number of arguments.
 */
export function findCommand(request: readonly string[]): CommandRow {
  const name = request[0] ?? "";
  const found = BY_SPELLING.get(name) ?? BY_NAME.get(name.toLowerCase());
  if (found === undefined) {
    const type = findDataType(name.toLowerCase());
    if (type !== undefined)
      throw new CommandError(
        `ERR unknown command '${name}': ${ONLY_COUNTERS}, not ${type}`,
        "unknownCommand",
        true,
      );
    let list = "";
    for (const argument of request.slice(1))
      if (list.length < SHOWN_MAX) list += `'${shown(argument).slice(0, SHOWN_MAX - list.length)}' `;
    throw new CommandError(REDIS_ERRORS.unknownCommand(shown(name), list), "unknownCommand", true);
  }
  const fits = found.arity > 0 ? request.length === found.arity : request.length >= -found.arity;
  if (!fits) throw arityError(found.name);
  return found;
}

function commandInfo(args: readonly string[], protocol: Protocol): string {
  const [what = "", ...names] = args;
  const word = what.toLowerCase();
  if (word === "count") return integer(BY_NAME.size);
  if (word === "docs") return map(protocol, []);
  if (word === "") return array([...BY_NAME.values()].map(describe));
  if (word !== "info") throw unknownSubcommand("COMMAND", what);
  const input = names.length === 0 ? [...BY_NAME.keys()] : names;
  return array(
    input.map((name) => {
      const found = BY_NAME.get(name.toLowerCase());
      return found === undefined ? (protocol === 3 ? "_\r\n" : "*-1\r\n") : describe(found);
    }),
  );
}

function describe({ name, arity, flags, keys }: CommandRow): string {
  const [first, last, step] = keys;
  const positions = [integer(first), integer(last), integer(step)];
  const nothing = array([]);
  return array([
    bulk(bytesOf(name)),
    integer(arity),
    array(flags.map(simple)),
    ...positions,
    nothing,
    nothing,
    nothing,
    nothing,
  ]);
}
