/** The commands that count, set, read and end counters. */

import { createHash } from "node:crypto";
import {
  type Add,
  BATCH_MAX,
  type Delete,
  type Expiry,
  type IdempotencyToken,
  type ListedOperation,
  type Outcome,
  type Read,
  type SetExpiry,
  type SetValue,
} from "../counter/index.ts";
import { inSeconds, isUnit, leftMs, parseAnyExpiry, parseExpiry } from "./expiry.ts";
import { type Asked, CommandError, type Counting, int64Of, keyOf, resultOf, SYNTAX } from "./plan.ts";
import { array, bulk, error, integer, nil, OK, type Protocol, simple } from "./replies.ts";

const OVERFLOW = error("ERR increment or decrement would overflow");

function look(key: string): Read {
  return { kind: "read", key };
}

/** Why an operation was refused, where that is no part of the command's meaning. */
function refusalOf(outcome: Outcome | undefined): string {
  if (outcome?.kind !== "refused") return error("ERR the operation gave nothing");
  return outcome.code === "COUNTER_OVERFLOW" ? OVERFLOW : error(`${outcome.code} ${outcome.detail}`);
}

function count(operations: readonly ListedOperation[], answer: Counting["answer"]): Counting {
  return { kind: "count", operations, answer };
}

/* Adding. */

export function addOf(key: string, by: bigint): Add {
  const add = { kind: "add", key, by } as const;
  // Redis makes the counter then too.
  return by === 0n ? { ...add, strict: true } : add;
}

function adding(argument: string | undefined, by: bigint): Counting {
  return count([addOf(keyOf(argument), by)], ([outcome]) => {
    const result = resultOf(outcome);
    return result === undefined ? refusalOf(outcome) : integer(result.value);
  });
}

export function incr({ args }: Asked): Counting {
  return adding(args[0], 1n);
}

export function decr({ args }: Asked): Counting {
  return adding(args[0], -1n);
}

export function incrby({ args }: Asked): Counting {
  return adding(args[0], int64Of(args[1]));
}

export function decrby({ args }: Asked): Counting {
  const by = int64Of(args[1]);
  if (by === -(2n ** 63n)) throw new CommandError("ERR decrement would overflow");
  return adding(args[0], -by);
}

/** Printable and short, whatever the two are: other nodes get it in a header. */
function onceOf(producer: string, id: string): IdempotencyToken {
  const hash = createHash("sha256").update(`${producer.length} ${producer}${id}`, "latin1");
  return { kind: "key", key: `idmp-${hash.digest("base64url")}` };
}

/** `INCREX key [BYINT n] [LBOUND n] [UBOUND n] [SATURATE] [EX n | … | PERSIST] [ENX] [IDMP producer id]`. */
export function increx({ args }: Asked): Counting {
  const key = keyOf(args[0]);
  const said = new Map<string, string>();
  let expiry: Expiry | undefined;
  let idempotency: Counting["idempotency"];
  const say = (name: string, value: string): void => {
    if (said.has(name)) throw new CommandError(SYNTAX);
    said.set(name, value);
  };
  for (let at = 1; at < args.length; at++) {
    const word = (args[at] ?? "").toUpperCase();
    const value = args[at + 1];
    if (word === "SATURATE" || word === "ENX") say(word, "");
    else if (word === "PERSIST") say("end", word);
    else if (value === undefined) throw new CommandError(SYNTAX);
    else if (word === "BYINT" || word === "LBOUND" || word === "UBOUND") {
      say(word, value);
      at++;
    } else if (isUnit(word)) {
      say("end", word);
      expiry = parseAnyExpiry(word, value, "increx");
      at++;
    } else if (word === "IDMP" && args[at + 2] !== undefined) {
      say(word, value);
      idempotency = onceOf(value, args[at + 2] ?? "");
      at += 2;
    } else throw new CommandError(SYNTAX);
  }
  const [isPersisting, isNew] = [said.get("end") === "PERSIST", said.has("ENX")];
  if (isNew && isPersisting) throw new CommandError(SYNTAX);
  if (isNew && expiry === undefined) throw new CommandError("ERR ENX flag requires an expiration");
  const bound = (name: string): bigint | undefined => (said.has(name) ? int64Of(said.get(name)) : undefined);
  const [min, max] = [bound("LBOUND"), bound("UBOUND")];
  if (min !== undefined && max !== undefined && min > max)
    throw new CommandError("ERR LBOUND can't be greater than UBOUND");
  const by = int64Of(said.get("BYINT") ?? "1");
  const add: Add = {
    kind: "add",
    key,
    by,
    strict: true,
    ...(min === undefined ? {} : { min }),
    ...(max === undefined ? {} : { max }),
    ...(said.has("SATURATE") ? { saturate: true as const } : {}),
    ...(expiry === undefined ? {} : { expiry: isNew ? expiry : { ...expiry, renews: true as const } }),
  };
  const forever: SetExpiry = { kind: "expire", key, expiry: undefined };
  const plan = count([isPersisting ? { kind: "batch", changes: [add, forever] } : add], ([outcome]) => {
    const result = resultOf(outcome);
    if (result !== undefined) return array([integer(result.value), integer(result.applied ?? by)]);
    if (outcome?.kind === "refused" && outcome.limit !== undefined)
      return array([integer(outcome.limit.value), integer(0)]);
    return outcome?.kind === "refused" && outcome.code === "COUNTER_OVERFLOW"
      ? error("ERR applied increment would overflow")
      : refusalOf(outcome);
  });
  return idempotency === undefined ? plan : { ...plan, idempotency };
}

/* Setting. */

interface SetOptions {
  readonly ifRevision?: SetValue["ifRevision"];
  readonly expiry?: Expiry | undefined;
  readonly keepExpiry?: boolean;
}

function setOf(key: string, value: bigint, { ifRevision, expiry, keepExpiry }: SetOptions = {}): SetValue {
  return {
    kind: "set",
    key,
    value,
    ...(ifRevision === undefined ? {} : { ifRevision }),
    ...(expiry === undefined ? {} : { expiry }),
    ...(keepExpiry === true ? { keepExpiry } : {}),
  };
}

export function set({ args, protocol }: Asked): Counting {
  const key = keyOf(args[0]);
  let [condition, isGet, keepExpiry]: [SetOptions["ifRevision"], boolean, boolean] = [
    undefined,
    false,
    false,
  ];
  let [unit, expiry]: [Parameters<typeof parseExpiry>[0] | undefined, string | undefined] = [
    undefined,
    undefined,
  ];
  for (let at = 2; at < args.length; at++) {
    const word = (args[at] ?? "").toUpperCase();
    const wanted = word === "NX" ? 0 : "any";
    if ((word === "NX" || word === "XX") && (condition ?? wanted) === wanted) condition = wanted;
    else if (word === "GET") isGet = true;
    else if (word === "KEEPTTL" && unit === undefined) keepExpiry = true;
    else if (isUnit(word) && !keepExpiry && (unit ?? word) === word && at + 1 < args.length) {
      unit = word;
      expiry = args[++at];
    } else throw new CommandError(SYNTAX);
  }
  const ends = unit === undefined ? undefined : parseExpiry(unit, expiry, "set");
  const change = setOf(key, int64Of(args[1]), { ifRevision: condition, expiry: ends, keepExpiry });
  if (!isGet) return count([change], ([outcome]) => (resultOf(outcome) === undefined ? nil(protocol) : OK));
  return count([look(key), change], ([before]) => digits(before, protocol));
}

export function setnx({ args }: Asked): Counting {
  const change = setOf(keyOf(args[0]), int64Of(args[1]), { ifRevision: 0 });
  return count([change], ([outcome]) => integer(resultOf(outcome) === undefined ? 0 : 1));
}

function settingWithEnd(unit: "EX" | "PX", command: string): (asked: Asked) => Counting {
  return ({ args }) => {
    const expiry = parseExpiry(unit, args[1], command);
    return count([setOf(keyOf(args[0]), int64Of(args[2]), { expiry })], ([outcome]) =>
      resultOf(outcome) === undefined ? refusalOf(outcome) : OK,
    );
  };
}

export const setex: (asked: Asked) => Counting = settingWithEnd("EX", "setex");
export const psetex: (asked: Asked) => Counting = settingWithEnd("PX", "psetex");

export function getset({ args, protocol }: Asked): Counting {
  const key = keyOf(args[0]);
  return count([look(key), setOf(key, int64Of(args[1]))], ([before]) => digits(before, protocol));
}

function pairsOf(args: readonly string[], command: string): readonly SetValue[] {
  if (args.length % 2 !== 0) throw new CommandError(`ERR wrong number of arguments for '${command}' command`);
  // The last value of a key counts.
  const values = new Map<string, bigint>();
  for (let at = 0; at < args.length; at += 2) values.set(keyOf(args[at]), int64Of(args[at + 1]));
  return [...values].map(([key, value]) => setOf(key, value));
}

export function mset({ args }: Asked): Counting {
  return count(pairsOf(args, "mset"), () => OK);
}

export function msetnx({ args }: Asked): Counting {
  const changes = pairsOf(args, "msetnx").map((change) => ({ ...change, ifRevision: 0 }));
  // Here, because commands that came with it share its fate later.
  if (changes.length > BATCH_MAX)
    throw new CommandError(`ERR too much for one step: at most ${BATCH_MAX} counters, all or none`);
  return count([{ kind: "batch", changes }], ([outcome]) => integer(outcome?.kind === "done" ? 1 : 0));
}

/* Reading. */

function digits(outcome: Outcome | undefined, protocol: Protocol): string {
  const result = resultOf(outcome);
  return result === undefined || result.revision === 0 ? nil(protocol) : bulk(`${result.value}`);
}

export function get({ args, protocol }: Asked): Counting {
  return count([look(keyOf(args[0]))], ([outcome]) => digits(outcome, protocol));
}

export function mget({ args, protocol }: Asked): Counting {
  const looks = args.map((argument) => look(keyOf(argument)));
  return count(looks, (outcomes) => array(outcomes.map((outcome) => digits(outcome, protocol))));
}

export function getdel({ args, protocol }: Asked): Counting {
  const key = keyOf(args[0]);
  return count([look(key), { kind: "delete", key }], ([before]) => digits(before, protocol));
}

export function getex({ args, protocol }: Asked): Counting {
  const key = keyOf(args[0]);
  const word = (args[1] ?? "").toUpperCase();
  const answer: Counting["answer"] = ([before]) => digits(before, protocol);
  if (args.length === 1) return count([look(key)], answer);
  if (word === "PERSIST" && args.length === 2)
    return count([look(key), { kind: "expire", key, expiry: undefined }], answer);
  if (!isUnit(word) || args.length !== 3) throw new CommandError(SYNTAX);
  try {
    return count([look(key), { kind: "expire", key, expiry: parseExpiry(word, args[2], "getex") }], answer);
  } catch (refusal) {
    if (!(refusal instanceof CommandError)) throw refusal;
    // Redis looks for the counter first.
    const refused = error(refusal.message);
    return count([look(key)], ([before]) =>
      before !== undefined && exists(before) ? refused : nil(protocol),
    );
  }
}

export function strlen({ args }: Asked): Counting {
  return count([look(keyOf(args[0]))], ([outcome]) => {
    const result = resultOf(outcome);
    return integer(result === undefined || result.revision === 0 ? 0 : `${result.value}`.length);
  });
}

function exists(outcome: Outcome): boolean {
  return (resultOf(outcome)?.revision ?? 0) > 0;
}

export function existing({ args }: Asked): Counting {
  const looks = args.map((argument) => look(keyOf(argument)));
  return count(looks, (outcomes) => integer(outcomes.filter(exists).length));
}

export function del({ args }: Asked): Counting {
  const changes = args.map((argument): Delete => ({ kind: "delete", key: keyOf(argument) }));
  return count(changes, (outcomes) =>
    integer(outcomes.filter((outcome) => resultOf(outcome)?.changed === true).length),
  );
}

export function type({ args }: Asked): Counting {
  return count([look(keyOf(args[0]))], ([outcome]) =>
    simple(outcome !== undefined && exists(outcome) ? "string" : "none"),
  );
}

/* Ends. */

const CONDITIONS: Readonly<Record<string, NonNullable<SetExpiry["ifExpiry"]>>> = {
  NX: "none",
  XX: "some",
  GT: "later",
  LT: "earlier",
};

/** `EXPIRE key n [NX | XX | GT | LT]`, and the same in ms or at a moment. */
export function ending(unit: "EX" | "PX" | "EXAT" | "PXAT", command: string): (asked: Asked) => Counting {
  return ({ args }) => {
    const key = keyOf(args[0]);
    const words = args.slice(2).map((word) => word.toUpperCase());
    const unknown = words.findIndex((word) => !Object.hasOwn(CONDITIONS, word));
    if (unknown >= 0) throw new CommandError(`ERR Unsupported option ${args[unknown + 2]}`);
    const said = new Set(words);
    if (said.has("NX") && said.size > 1)
      throw new CommandError("ERR NX and XX, GT or LT options at the same time are not compatible");
    if (said.has("GT") && said.has("LT"))
      throw new CommandError("ERR GT and LT options at the same time are not compatible");
    const expiry = parseAnyExpiry(unit, args[1], command);
    const ifExpiry =
      said.has("XX") && said.has("LT")
        ? "sooner"
        : CONDITIONS[words.find((word) => word !== "XX") ?? words[0] ?? ""];
    const change: SetExpiry = {
      kind: "expire",
      key,
      expiry,
      ...(ifExpiry === undefined ? {} : { ifExpiry }),
    };
    return count([change], ([outcome]) => integer(outcome?.kind === "done" ? 1 : 0));
  };
}

export function persist({ args }: Asked): Counting {
  return count([{ kind: "expire", key: keyOf(args[0]), expiry: undefined }], ([outcome]) =>
    integer(resultOf(outcome)?.changed === true ? 1 : 0),
  );
}

function telling(read: (leftMs: number) => number): (asked: Asked) => Counting {
  return ({ args }) => ({
    ...count([look(keyOf(args[0]))], ([outcome], time) => integer(read(leftMs(resultOf(outcome), time)))),
    needsTime: true,
  });
}

export const ttl: (asked: Asked) => Counting = telling(inSeconds);
export const pttl: (asked: Asked) => Counting = telling((ms) => ms);

function tellingMoment(unitMs: number): (asked: Asked) => Counting {
  return ({ args }) =>
    count([look(keyOf(args[0]))], ([outcome]) => {
      const result = resultOf(outcome);
      if (result?.expiresAt === undefined) return integer(leftMs(result, 0));
      return integer(Math.floor((result.expiresAt + (unitMs === 1 ? 0 : unitMs / 2)) / unitMs));
    });
}

export const expiretime: (asked: Asked) => Counting = tellingMoment(1_000);
export const pexpiretime: (asked: Asked) => Counting = tellingMoment(1);
