/**
 * The table of Redis commands, with each command's implementation and its metadata for `COMMAND`. The arity checks and
 * the table in docs/reference/redis.md are derived from this table.
 */

import type { Permission } from "../access/index.ts";
import * as counting from "./counting.ts";
import { CommandError, type CommandInput, type Plan, SHOWN_MAX, shown, unknownSubcommand } from "./plan.ts";
import { array, bulk, bytesOf, integer, map, type Protocol, simple } from "./replies.ts";
import * as scripts from "./script-commands.ts";
import type { Session } from "./session.ts";
import { findDataType, ONLY_INTEGERS } from "./unsupported.ts";

export interface CommandRow {
  readonly name: string;
  /** The number of arguments including the command's name, as in `COMMAND`. A negative number is a minimum. */
  readonly arity: number;
  readonly flags: readonly ("write" | "readonly" | "fast" | "loading" | "noscript" | "denyoom")[];
  /** The positions of the keys among the arguments: the first, the last (from the end if negative), and the step. */
  readonly keys: readonly [first: number, last: number, step: number];
  /** The permissions that the command needs on its keys. Some options need more, such as `GET` in `SET`. */
  readonly needs: readonly Permission[];
  /** A short description for the documentation. */
  readonly description: string;
  readonly plan: (input: CommandInput, session: Session) => Plan;
}

type Group = "counting" | "keys" | "connection" | "transactions" | "server";

const ONE_KEY = [1, 1, 1] as const;
const ALL_KEYS = [1, -1, 1] as const;
const PAIRS = [1, -1, 2] as const;
const NO_KEYS = [0, 0, 0] as const;
const WRITE = ["write", "denyoom", "fast"] as const;
const READ = ["readonly", "fast"] as const;
const FREE = ["loading", "fast"] as const;

function row(
  name: string,
  arity: number,
  [flags, keys, ...needs]: readonly [CommandRow["flags"], CommandRow["keys"], ...CommandRow["needs"]],
  description: string,
  plan: CommandRow["plan"],
): CommandRow {
  return { name, arity, flags, keys, needs, description, plan };
}

const increment = [WRITE, ONE_KEY, "increment"] as const;
const count = [WRITE, ONE_KEY, "count"] as const;
const write = [WRITE, ONE_KEY, "write"] as const;
const exchange = [WRITE, ONE_KEY, "read", "write"] as const;
const read = [READ, ONE_KEY, "read"] as const;
const script = [["noscript"], NO_KEYS] as const;
const free = [FREE, NO_KEYS] as const;

export const COMMANDS: Readonly<Record<Group, readonly CommandRow[]>> = {
  counting: [
    row("incr", 2, increment, "adds 1", counting.incr),
    row("decr", 2, count, "takes 1", counting.decr),
    row("incrby", 3, increment, "adds; less than 1 or more than 100 needs `count`", counting.incrby),
    row("decrby", 3, count, "takes", counting.decrby),
    row(
      "increx",
      -2,
      increment,
      "adds like `INCRBY`; with bounds or a TTL, it needs `count`",
      counting.increx,
    ),
    row("get", 2, read, "reads", counting.get),
    row("set", -3, write, "sets: `NX XX GET EX PX EXAT PXAT KEEPTTL`", counting.set),
    row("setnx", 3, write, "sets if absent", counting.setnx),
    row("setex", 4, write, "sets, with an end in seconds", counting.setex),
    row("psetex", 4, write, "the same in ms", counting.psetex),
    row("getset", 3, exchange, "sets, and tells the value before", counting.getset),
    row("getdel", 2, exchange, "deletes, and tells the value before", counting.getdel),
    row(
      "getex",
      -2,
      [WRITE, ONE_KEY, "read"],
      "reads; to give or take an end, it needs `write` too",
      counting.getex,
    ),
    row("mget", -2, [READ, ALL_KEYS, "read"], "reads several at one moment", counting.mget),
    row("mset", -3, [WRITE, PAIRS, "write"], "sets several at once", counting.mset),
    row("msetnx", -3, [WRITE, PAIRS, "write"], "sets all if none of them exists", counting.msetnx),
    row("strlen", 2, read, "the number of digits, with the sign", counting.strlen),
  ],
  keys: [
    row("del", -2, [["write"], ALL_KEYS, "write"], "deletes", counting.del),
    row("unlink", -2, [["write", "fast"], ALL_KEYS, "write"], "deletes", counting.del),
    row("exists", -2, [READ, ALL_KEYS, "read"], "how many exist", counting.existing),
    row("touch", -2, [READ, ALL_KEYS, "read"], "how many exist", counting.existing),
    row("type", 2, read, "`string` or `none`", counting.type),
    row("expire", -3, write, "ends a counter in seconds: `NX XX GT LT`", counting.expire("EX", "expire")),
    row("pexpire", -3, write, "the same in ms", counting.expire("PX", "pexpire")),
    row("expireat", -3, write, "ends it at a moment", counting.expire("EXAT", "expireat")),
    row("pexpireat", -3, write, "the same in ms", counting.expire("PXAT", "pexpireat")),
    row("persist", 2, write, "takes the end away", counting.persist),
    row("ttl", 2, read, "seconds left", counting.ttl),
    row("pttl", 2, read, "ms left", counting.pttl),
    row("expiretime", 2, read, "when it ends", counting.expiretime),
    row("pexpiretime", 2, read, "the same in ms", counting.pexpiretime),
    row(
      "scan",
      -2,
      [["readonly"], NO_KEYS, "read"],
      "keys, a page at a time: `MATCH COUNT TYPE`",
      (input, session) => session.keyspace.scan(input, session.runner),
    ),
    row("keys", 2, [["readonly"], NO_KEYS, "read"], "keys by a glob, 100,000 at most", (input, session) =>
      session.keyspace.keys(input, session.runner),
    ),
    row("dbsize", 1, [READ, NO_KEYS, "read"], "the number of keys in the database", (input, session) =>
      session.keyspace.size(input, session.runner),
    ),
  ],
  transactions: [
    row("multi", 1, free, "begins a transaction", (_, session) => session.multi()),
    row("exec", 1, free, "carries it out", (input, session) => session.exec(input)),
    row("discard", 1, free, "forgets it", (_, session) => session.discard()),
    row(
      "watch",
      -2,
      [["fast"], ALL_KEYS, "read"],
      "`EXEC` does nothing if one of them [has changed](#transactions)",
      (input, session) => session.watch(input),
    ),
    row("unwatch", 1, free, "watches no more", (_, session) => session.unwatch()),
    row("eval", -3, script, "runs a [Lua script](#scripts)", scripts.evalText(false)),
    row("evalsha", -3, script, "runs a cached script by its SHA-1", scripts.evalHash(false)),
    row("eval_ro", -3, script, "like `EVAL`, but the script cannot write", scripts.evalText(true)),
    row("evalsha_ro", -3, script, "like `EVALSHA`, but the script cannot write", scripts.evalHash(true)),
    row("script", -2, script, "manages the script cache: `LOAD EXISTS FLUSH KILL`", scripts.script),
  ],
  connection: [
    row("hello", -1, free, "chooses the protocol, 2 or 3", (input, session) => session.hello(input)),
    row("ping", -1, free, "answers", ({ args, protocol }, { channels }) => {
      if (args.length > 1) throw arityError("ping");
      const [text] = args;
      return channels.pong(protocol, text ?? "") ?? (text === undefined ? simple("PONG") : bulk(text));
    }),
    row("echo", 2, free, "answers the same", ({ args }) => bulk(args[0] ?? "")),
    row("select", 2, free, "selects a [database](#databases), 0 to 15", (input, session) =>
      session.select(input),
    ),
    row("auth", -2, free, "signs in with a token; the user name does not matter", (input, session) =>
      session.auth(input),
    ),
    row("client", -2, free, "`ID SETNAME GETNAME SETINFO`", (input, session) => session.client(input)),
    row("subscribe", -2, free, "confirms, but nothing is ever published", (input, { channels }) =>
      channels.add("channels", input),
    ),
    row("unsubscribe", -1, free, "takes that back", (input, { channels }) =>
      channels.remove("channels", input),
    ),
    row("psubscribe", -2, free, "the same for patterns", (input, { channels }) =>
      channels.add("patterns", input),
    ),
    row("punsubscribe", -1, free, "takes that back", (input, { channels }) =>
      channels.remove("patterns", input),
    ),
    row("reset", 1, free, "as a new connection", (_, session) => session.reset()),
    row("quit", -1, free, "ends the connection", (_, session) => session.quit()),
  ],
  server: [
    row("command", -1, free, "this table", ({ args, protocol }) => commandInfo(args, protocol)),
    row("info", -1, free, "what a node says of itself", (input, session) => session.info(input)),
    row("config", -2, free, "`GET` is empty", ({ args, protocol }) => {
      const [what = "", name = ""] = args;
      if (what.toLowerCase() === "get" && args.length > 1) return map(protocol, []);
      if (what.toLowerCase() !== "set") throw unknownSubcommand("CONFIG", what);
      throw new CommandError(`ERR Unknown option or number of arguments for CONFIG SET - '${shown(name)}'`);
    }),
    row("time", 1, free, "by the clock of this node", () => {
      const [seconds, ms] = [Math.floor(Date.now() / 1_000), Date.now() % 1_000];
      return array([bulk(`${seconds}`), bulk(`${ms * 1_000}`)]);
    }),
    row("role", 1, free, "every node takes writes", () => array([bulk("master"), integer(0), array([])])),
    row("wait", 3, free, "a majority had the write before its answer", (_, session) => session.wait()),
  ],
};

const BY_NAME: ReadonlyMap<string, CommandRow> = new Map(
  Object.values(COMMANDS)
    .flat()
    .map((command) => [command.name, command]),
);

function arityError(name: string): CommandError {
  return new CommandError(`ERR wrong number of arguments for '${name}' command`, true);
}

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
      throw new CommandError(`ERR unknown command '${name}': ${ONLY_INTEGERS}, not ${type}`, true);
    let list = "";
    for (const argument of request.slice(1))
      if (list.length < SHOWN_MAX) list += `'${shown(argument).slice(0, SHOWN_MAX - list.length)}' `;
    throw new CommandError(`ERR unknown command '${shown(name)}', with args beginning with: ${list}`, true);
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
