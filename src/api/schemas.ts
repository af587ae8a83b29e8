/**
 * The form of every body, as zod schemas; the OpenAPI document describes these same objects. Integers are
 * checked as they were written (see json.ts), so that nothing is rounded before it is judged.
 */

import { z } from "zod";
import { type Permissions, tokenNameProblem } from "../access/index.ts";
import {
  BATCH_MAX,
  type ExpectedRevision,
  type Expiry,
  INT64_MAX,
  INT64_MIN,
  idProblem,
  KEY_BYTES_MAX,
  keyProblem,
  PERIOD_UNITS,
  type PeriodUnit,
} from "../counter/index.ts";
import { isNodeId } from "../service/index.ts";
import { baseUrlOf, NODE_ID_FORM, peerAddressOf } from "./address.ts";
import { EXPIRY_FORM, parseExpiry } from "./expiry.ts";
import { describeJson, NumberToken } from "./json.ts";
import { ZONE_FORM, zoneOf } from "./period.ts";
import { ProblemError } from "./problem.ts";

/** What an increment takes beside its key. */
export interface IncrementBody {
  readonly by?: bigint | undefined;
  readonly min?: bigint | undefined;
  readonly max?: bigint | undefined;
  /** What becomes of an add that would pass a bound: refused, as without it, or only as much as fits. */
  readonly onLimit?: "reject" | "saturate" | undefined;
  readonly once?: string | undefined;
  readonly expires?: Expiry | undefined;
  /** When the `once` member goes, and what it added is taken back. */
  readonly hold?: Expiry | undefined;
  /** Whether `expires` or `hold` replaces an end that is there. */
  readonly renew?: boolean | undefined;
  /** Counts in the counter of the current period. */
  readonly per?: PeriodUnit | undefined;
  /** Whose clocks say when a period begins; UTC if it is left out. */
  readonly zone?: string | undefined;
}

/** What setting a counter takes beside its key. */
export interface SetBody {
  readonly value: bigint;
  /** "keep": the end that it has. */
  readonly expires?: Expiry | "keep" | undefined;
}

/** When a counter is to end. */
interface ExpiryBody {
  readonly expires: Expiry | "never";
}

/** What handing out a range of numbers takes. */
interface AllocateBody {
  readonly count: bigint;
  readonly max?: bigint | undefined;
}

interface IncrementOperation extends IncrementBody {
  readonly op?: "increment" | undefined;
  readonly key: string;
}

interface SetOperation extends SetBody {
  readonly op: "set";
  readonly key: string;
  readonly ifRevision?: ExpectedRevision | undefined;
}

interface DeleteOperation {
  readonly op: "delete";
  readonly key: string;
  readonly ifRevision?: ExpectedRevision | undefined;
}

/** The member whose hold is confirmed or given back. */
interface MemberBody {
  readonly once: string;
}

interface SettleOperation extends MemberBody {
  readonly op: "confirm" | "release";
  readonly key: string;
}

interface ExpireOperation extends ExpiryBody {
  readonly op: "expire";
  readonly key: string;
  readonly ifRevision?: ExpectedRevision | undefined;
}

export interface BatchBody {
  readonly operations: readonly (
    | IncrementOperation
    | SetOperation
    | DeleteOperation
    | ExpireOperation
    | SettleOperation
  )[];
}

const WHOLE = /^-?[0-9]+$/;

/** A whole number in [low, high]. A refusal reads as the end of a sentence that begins with the field's name. */
function integer(low: bigint, high: bigint): z.ZodType<bigint> {
  return z.unknown().transform((value, context): bigint => {
    const exact = exactInteger(value);
    if (exact !== undefined && exact >= low && exact <= high) return exact;
    const whole = exact !== undefined || (value instanceof NumberToken && WHOLE.test(value.source));
    const got = describeJson(value);
    const message = whole
      ? `must be between ${low} and ${high}; got ${got}`
      : `must be an integer; got ${got}`;
    context.issues.push({
      code: "custom",
      input: value,
      message: value === undefined ? "is missing" : message,
    });
    return z.NEVER;
  });
}

function exactInteger(value: unknown): bigint | undefined {
  if (typeof value === "bigint") return value;
  return typeof value === "number" ? BigInt(value) : undefined;
}

const int64 = integer(INT64_MIN, INT64_MAX).meta({ type: "integer", format: "int64" });

/** What `If-Match` and `If-None-Match` say of one counter, in a batch. */
const expected: z.ZodType<ExpectedRevision> = z
  .unknown()
  .transform((value, context): ExpectedRevision => {
    if (value === "any") return value;
    const exact = exactInteger(value);
    if (exact !== undefined && exact >= 0n && exact <= BigInt(Number.MAX_SAFE_INTEGER)) return Number(exact);
    const message = `must be a revision, 0 or "any"; got ${describeJson(value)}`;
    context.issues.push({ code: "custom", input: value, message });
    return z.NEVER;
  })
  .meta({
    oneOf: [{ type: "integer", minimum: 0 }, { const: "any" }],
    description: 'A revision; 0: the counter must not exist; "any": it must exist',
  });

/** Text under a rule of the counters; `code` is what its refusal is called. */
function ruled(problemOf: (text: string) => string | undefined, code: string): z.ZodType<string> {
  return z.string().superRefine((text, context) => {
    const message = problemOf(text);
    if (message !== undefined) context.addIssue({ code: "custom", message, params: { code } });
  });
}

/** One of a few words. */
function oneOf<const Word extends string>(words: readonly Word[]): z.ZodType<Word> {
  const wanted = words.map((word) => JSON.stringify(word)).join(" or ");
  return z
    .unknown()
    .transform((value, context): Word => {
      const found = words.find((word) => word === value);
      if (found !== undefined) return found;
      const message = `must be ${wanted}; got ${describeJson(value)}`;
      context.issues.push({ code: "custom", input: value, message });
      return z.NEVER;
    })
    .meta({ type: "string", enum: [...words] });
}

const key = ruled(keyProblem, "INVALID_KEY").meta({ description: "1 to 512 bytes of UTF-8" });
const member = ruled(idProblem, "INVALID_BODY").meta({ description: "1 to 512 bytes of UTF-8" });

/** When something ends. @param word what may be said instead. */
function expiry<const Word extends string = never>(
  word?: Word,
  what = "When the counter ends",
): z.ZodType<Expiry | Word> {
  const wanted = word === undefined ? EXPIRY_FORM : `${EXPIRY_FORM}, or ${JSON.stringify(word)}`;
  const read = (text: string): Expiry | Word | undefined => (text === word ? word : parseExpiry(text));
  return written(read, wanted).meta({ description: `${what}: ${wanted}` });
}

const increment = {
  by: int64.optional(),
  min: int64.optional(),
  max: int64.optional(),
  onLimit: oneOf(["reject", "saturate"]).optional(),
  once: member.optional(),
  expires: expiry().optional(),
  hold: expiry<never>(undefined, "When the member goes, and what it added is taken back").optional(),
  renew: z.boolean().optional(),
  per: oneOf(PERIOD_UNITS).optional(),
  zone: written(zoneOf, ZONE_FORM)
    .meta({ description: `Whose days and hours count: ${ZONE_FORM}` })
    .optional(),
};

function refuseWhatLacks(body: IncrementBody, context: z.RefinementCtx): void {
  if (body.onLimit === "saturate" && body.min === undefined && body.max === undefined) {
    const message = "saturate needs a bound: give min, max or both";
    context.addIssue({ code: "custom", path: ["onLimit"], message });
  }
  const refuse = (field: string, message: string): void =>
    context.addIssue({ code: "custom", path: [field], message });
  if (body.renew === true && body.expires === undefined && body.hold === undefined)
    refuse("renew", "needs expires or hold, the end to renew");
  if (body.zone !== undefined && body.per === undefined)
    refuse("zone", "needs per, the period that it is for");
  if (body.hold !== undefined && body.once === undefined) refuse("hold", "needs once, the member that holds");
  if (body.hold !== undefined && body.expires !== undefined)
    refuse("hold", "does not go together with expires");
  if (body.min === undefined || body.max === undefined || body.min <= body.max) return;
  context.addIssue({ code: "custom", path: ["min"], message: `must not be above max; got ${body.min}` });
}

/** Of POST /v1/counters/{key}/increment. */
export const incrementBody: z.ZodType<IncrementBody> = z.strictObject(increment).superRefine(refuseWhatLacks);

const set = { value: int64, expires: expiry("keep").optional() };

/** Of PUT /v1/counters/{key}. */
export const setBody: z.ZodType<SetBody> = z.strictObject(set);

const expire = { expires: expiry("never") };

/** Of PUT /v1/counters/{key}/expiry. */
export const expiryBody: z.ZodType<ExpiryBody> = z.strictObject(expire);

const settle = { once: member };

/** Of POST /v1/counters/{key}/confirm and /release. */
export const memberBody: z.ZodType<MemberBody> = z.strictObject(settle);

/** Numbers that one request can be handed out. */
const ALLOCATE_MAX = 1_000_000_000;

const allocate = {
  count: integer(1n, BigInt(ALLOCATE_MAX)).meta({ type: "integer", minimum: 1, maximum: ALLOCATE_MAX }),
  max: int64.optional(),
};

/** Of POST /v1/counters/{key}/allocate. */
export const allocateBody: z.ZodType<AllocateBody> = z.strictObject(allocate);

/** Of POST /v1/operations. */
export const operationBody: z.ZodType<{ readonly operation: string }> = z.strictObject({
  operation: z.string().meta({ description: "In the form of the log, in base64" }),
});

/** Of POST /v1/batch. That there are 1 to {@link BATCH_MAX} operations is checked before each is looked at. */
export const batchBody: z.ZodType<BatchBody> = z.strictObject({
  operations: z
    .array(
      z.discriminatedUnion("op", [
        z
          .strictObject({ op: z.literal("increment").optional(), key, ...increment })
          .superRefine(refuseWhatLacks),
        z.strictObject({ op: z.literal("set"), key, ...set, ifRevision: expected.optional() }),
        z.strictObject({ op: z.enum(["confirm", "release"]), key, ...settle }),
        z.strictObject({ op: z.literal("expire"), key, ...expire, ifRevision: expected.optional() }),
        z.strictObject({ op: z.literal("delete"), key, ifRevision: expected.optional() }),
      ]),
    )
    .meta({ minItems: 1, maxItems: BATCH_MAX }),
});

/** Of PUT /v1/backup. */
export const backupBody: z.ZodType<{ readonly next: Expiry }> = z.strictObject({
  next: expiry<never>(undefined, "When the next backup has to be there"),
});

/** A token to be made. */
interface TokenBody {
  readonly name: string;
  readonly may: Permissions;
  readonly expires?: Expiry | undefined;
}

/** Longer lists are of no use. */
const PREFIXES_MAX = 100;

const prefixes = z
  .array(z.string().refine((prefix) => Buffer.byteLength(prefix) <= KEY_BYTES_MAX, "is longer than any key"))
  .max(PREFIXES_MAX, `must hold at most ${PREFIXES_MAX} prefixes`)
  .meta({ description: 'How the keys begin that it is for; "" is all of them' });

const rights = {
  read: prefixes.optional(),
  count: prefixes.optional(),
  write: prefixes.optional(),
  operate: prefixes.meta({ description: 'Must be [""], because it covers the whole cluster' }).optional(),
};

const may: z.ZodType<Permissions> = z.strictObject(rights).transform((given) => {
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
});

const token = {
  name: ruled(tokenNameProblem, "INVALID_BODY").meta({ description: "1 to 64 of a-z, 0-9, dot, _ and -" }),
  may,
  expires: expiry<never>(undefined, "When the token ends").optional(),
};

/** Of POST /v1/tokens. */
export const tokenBody: z.ZodType<TokenBody> = z.strictObject(token);

/** Of PUT /v1/access. */
export const accessBody: z.ZodType<{ readonly anyone: Permissions | "everything" }> = z.strictObject({
  anyone: z.union([z.literal("everything"), may]),
});

/** A counter and what to add to it: the forms of compat.ts, which pass over fields that they do not know. */
interface KeyValueBody {
  readonly key: string;
  readonly value: bigint;
}

/** Things that count once for each tenant. */
type ItemsBody = readonly { readonly id: string; readonly tenant: string }[];

/** Counters to which the same is added. */
interface LabelsBody {
  readonly labels: readonly string[];
  readonly increment: bigint;
}

/** The counter of a tenant's items. */
export function itemsKey(tenant: string): string {
  return `items:${tenant}`;
}

/** An item's id: text, or a whole number, which is the same as its digits. */
const itemId: z.ZodType<string> = z
  .unknown()
  .transform((value, context): string => {
    const text = typeof value === "string" ? value : exactInteger(value)?.toString();
    const got =
      value === undefined ? "is missing" : `must be a string or an integer; got ${describeJson(value)}`;
    const message = text === undefined ? got : idProblem(text);
    if (text !== undefined && message === undefined) return text;
    context.issues.push({ code: "custom", input: value, message: message ?? got });
    return z.NEVER;
  })
  .meta({ oneOf: [{ type: "string" }, { type: "integer" }], description: "1 to 512 bytes of UTF-8" });

const tenant = ruled((text) => {
  if (text === "") return "must not be empty";
  const problem = keyProblem(itemsKey(text));
  return problem === undefined ? undefined : `cannot be counted as ${itemsKey("…")}: a key ${problem}`;
}, "INVALID_BODY").meta({ description: `1 to ${KEY_BYTES_MAX - itemsKey("").length} bytes of UTF-8` });

/** Of POST /increment and POST /api/v1/increment. */
export const keyValueBody: z.ZodType<KeyValueBody> = z.object({ key, value: int64 });

/** Of POST /items. That there are at most {@link BATCH_MAX} is checked before each is looked at. */
export const itemsBody: z.ZodType<ItemsBody> = z
  .array(z.object({ id: itemId, tenant }))
  .meta({ maxItems: BATCH_MAX });

/** Of POST /metrics. */
export const labelsBody: z.ZodType<LabelsBody> = z.object({
  labels: z.array(key).min(1, "must not be empty").max(BATCH_MAX, `must be at most ${BATCH_MAX}`),
  increment: int64,
});

/** A member of the cluster as it is named to be added. */
export interface AddMemberBody {
  readonly id: string;
  readonly incarnation: string;
  readonly peer: string;
  readonly api: string;
}

export interface ReplaceMemberBody {
  readonly by: string;
}

/** At least one of the two. */
export interface MoveMemberBody {
  readonly peer?: string | undefined;
  readonly api?: string | undefined;
}

/** At most one of the two. */
interface TransferBody {
  readonly to?: string | undefined;
  readonly from?: string | undefined;
}

/** Text that `read` understands. @param wanted what it should have been, as the end of a sentence. */
function written<T>(read: (text: string) => T | undefined, wanted: string): z.ZodType<T> {
  return z.string().transform((text, context): T => {
    const found = read(text);
    if (found !== undefined) return found;
    // A URL with credentials is not repeated: clients log this message.
    const got = /@|password=/.test(text) ? "" : `; got ${describeJson(text)}`;
    context.issues.push({ code: "custom", input: text, message: `must be ${wanted}${got}` });
    return z.NEVER;
  });
}

const INCARNATION = /^[0-9a-f]{32}$/;

const nodeName = written((text) => (isNodeId(text) ? text : undefined), NODE_ID_FORM);
const incarnation = written(
  (text) => (INCARNATION.test(text) ? text : undefined),
  "the 32 hex digits that GET /v1/cluster of the new node shows",
);
const peer = written(peerAddressOf, "host:port with a port from 1 to 65535, such as 10.0.0.4:4100");
const api = written(baseUrlOf, "a URL such as http://10.0.0.4:4000, without query, fragment or credentials");

const addMember = { id: nodeName, incarnation, peer, api };
const replaceMember = { by: nodeName };
const moveMember = { peer: peer.optional(), api: api.optional() };
const transfer = { to: nodeName.optional(), from: nodeName.optional() };

/** Of POST /v1/cluster/members. */
export const addMemberBody: z.ZodType<AddMemberBody> = z.strictObject(addMember);
/** Of POST /v1/cluster/members/{id}/replace. */
export const replaceMemberBody: z.ZodType<ReplaceMemberBody> = z.strictObject(replaceMember);
/** Of PATCH /v1/cluster/members/{id}. */
export const moveMemberBody: z.ZodType<MoveMemberBody> = z
  .strictObject(moveMember)
  .superRefine((body, context) => {
    if (body.peer !== undefined || body.api !== undefined) return;
    context.addIssue({ code: "custom", message: "must name a new peer address, a new api URL, or both" });
  });
/** Of POST /v1/cluster/transfer. */
export const transferBody: z.ZodType<TransferBody> = z.strictObject(transfer).superRefine((body, context) => {
  if (body.to === undefined || body.from === undefined) return;
  context.addIssue({
    code: "custom",
    path: ["from"],
    message: "does not go together with to; leave one out",
  });
});

/** What the bodies, and the operations of a batch, are called here. */
export type BodyName =
  | "backup"
  | "token"
  | "access"
  | "increment"
  | "setCounter"
  | "allocate"
  | "keyValue"
  | "items"
  | "labels"
  | "batch"
  | "add"
  | "set"
  | "delete"
  | "expire"
  | "expiry"
  | "settle"
  | "member"
  | "operation"
  | "addMember"
  | "replaceMember"
  | "moveMember"
  | "transfer";

/** The fields that a body of each kind may have, for the refusals of those it may not. */
const FIELDS: Readonly<Record<BodyName, readonly string[]>> = {
  increment: Object.keys(increment),
  setCounter: Object.keys(set),
  allocate: Object.keys(allocate),
  keyValue: ["key", "value"],
  items: ["id", "tenant"],
  labels: ["labels", "increment"],
  batch: ["operations"],
  add: ["op", "key", ...Object.keys(increment)],
  set: ["op", "key", ...Object.keys(set), "ifRevision"],
  expire: ["op", "key", ...Object.keys(expire), "ifRevision"],
  expiry: Object.keys(expire),
  settle: ["op", "key", ...Object.keys(settle)],
  member: Object.keys(settle),
  operation: ["operation"],
  delete: ["op", "key", "ifRevision"],
  addMember: Object.keys(addMember),
  replaceMember: Object.keys(replaceMember),
  moveMember: Object.keys(moveMember),
  transfer: Object.keys(transfer),
  backup: ["next"],
  token: Object.keys(token),
  access: ["anyone"],
};

/* Holds a parsed body to its schema, and puts what is wrong with it into one precise sentence. */

/**
 * `input` as `schema` has it.
 * @param body which body this is, for the list of the fields that it may have.
 * @throws {ProblemError} INVALID_BODY or INVALID_KEY, with a sentence about the first thing that is wrong.
 */
export function check<T>(schema: z.ZodType<T>, input: unknown, body: BodyName): T {
  const result = schema.safeParse(input);
  if (result.success) return result.data;
  // A misspelt field usually makes another one missing; the misspelling is what the caller needs to hear.
  const { issues } = result.error;
  const issue = issues.find((candidate) => candidate.code === "unrecognized_keys") ?? issues[0];
  if (issue === undefined) throw new ProblemError("INVALID_BODY", "the body does not have the expected form");
  const code =
    issue.code === "custom" && issue.params?.["code"] === "INVALID_KEY" ? "INVALID_KEY" : "INVALID_BODY";
  throw new ProblemError(code, sentenceOf(issue, input, body), positionOf(issue.path));
}

/** Everything that is wrong with `input`, one sentence for each thing, by the field that it is about. */
export function problemsByField(
  schema: z.ZodType,
  input: unknown,
  body: BodyName,
): ReadonlyMap<string, readonly string[]> {
  const found = new Map<string, string[]>();
  for (const issue of schema.safeParse(input).error?.issues ?? []) {
    const field = String(issue.path[0] ?? "body");
    found.set(field, [...(found.get(field) ?? []), sentenceOf(issue, input, body)]);
  }
  return found;
}

type Issue = z.core.$ZodIssue;

/** One issue as a precise sentence. */
function sentenceOf(issue: Issue, input: unknown, body: BodyName): string {
  const place = placeOf(issue.path);
  const value = issue.path.reduce<unknown>(memberOf, input);
  switch (issue.code) {
    case "unrecognized_keys": {
      const names = issue.keys.slice(0, 3).map((name) => JSON.stringify(name.slice(0, 64)));
      const fields = issue.path.length === 0 ? FIELDS[body] : FIELDS[kindOf(value)];
      const where = issue.path.length === 0 ? "" : ` in ${place}`;
      return `unknown field ${names.join(", ")}${where}; known: ${fields.join(", ")}`;
    }
    case "invalid_type": {
      if (value === undefined) return `${place} is missing`;
      const wanted = issue.expected === "object" || issue.expected === "array" ? "an" : "a";
      return `${place} must be ${wanted} ${issue.expected}; got ${describeJson(value)}`;
    }
    case "invalid_union":
    case "invalid_value":
      return `${place} must be ${OPERATIONS}; got ${describeJson(value)}`;
    default:
      return `${place} ${issue.message}`;
  }
}

const OPERATIONS = '"increment", "set", "delete", "expire", "confirm" or "release"';

function kindOf(operation: unknown): "add" | "set" | "delete" | "expire" | "settle" {
  const op = memberOf(operation, "op");
  if (op === "confirm" || op === "release") return "settle";
  return op === "set" || op === "delete" || op === "expire" ? op : "add";
}

/** `operations[3].by`, as one would write it in JavaScript. */
function placeOf(path: readonly PropertyKey[]): string {
  if (path.length === 0) return "the body";
  return path.reduce<string>((place, step) => {
    if (typeof step === "number") return `${place}[${step}]`;
    return place === "" ? String(step) : `${place}.${String(step)}`;
  }, "");
}

function positionOf(path: readonly PropertyKey[]): { readonly position?: number } {
  const position = path.find((step) => typeof step === "number");
  return position === undefined ? {} : { position };
}

/** What `value` holds under `name`, if it holds it itself. */
export function memberOf(value: unknown, name: PropertyKey): unknown {
  if (typeof value !== "object" || value === null || !Object.hasOwn(value, name)) return undefined;
  return (value as Readonly<Record<PropertyKey, unknown>>)[name];
}
