/** Generates src/client/encoding/wire.ts from the schemas, so that the published client needs no zod. */

import { fileURLToPath } from "node:url";
import { z } from "zod";
import { ERRORS } from "../../src/base/index.ts";
import {
  EVENT_SCHEMAS as EVENTS,
  RESPONSE_SCHEMAS as RESPONSES,
  tally,
} from "../../src/node/schemas/index.ts";

export const WIRE_FILE: string = fileURLToPath(new URL("../../src/client/encoding/wire.ts", import.meta.url));

/**
 * The client decodes these, so each gets a type and a table of readers. A table must follow the tables that it uses.
 * List every nested object too, or the generated file will not pass the format check.
 */
const DECODED = {
  CounterRow: RESPONSES.CounterRow,
  Counter: RESPONSES.Counter,
  HeldAmount: RESPONSES.BatchDone.shape.results.element.shape.hold.unwrap(),
  BatchResult: RESPONSES.BatchDone.shape.results.element,
  Warning: RESPONSES.Warning,
  BatchDone: RESPONSES.BatchDone,
  Session: RESPONSES.Session,
  Allocated: RESPONSES.Allocated,
  Page: RESPONSES.Page,
  GroupSum: RESPONSES.Sum.shape.groups.element,
  Sum: RESPONSES.Sum,
  SmallValuesCopied: RESPONSES.SmallValuesCopied,
  SmallValueKey: RESPONSES.SmallValueKeys.shape.keys.element,
  SmallValueKeys: RESPONSES.SmallValueKeys,
  Selection: RESPONSES.Selection,
  ListedHold: RESPONSES.Holds.shape.holds.element,
  Holds: RESPONSES.Holds,
  RecordedEvent: RESPONSES.Statement.shape.events.element,
  Statement: RESPONSES.Statement,
  PeriodValue: RESPONSES.History.shape.periods.element,
  History: RESPONSES.History,
  KeyTotal: RESPONSES.Top.shape.keys.element,
  Top: RESPONSES.Top,
  Grant: RESPONSES.Grant,
  Slot: RESPONSES.LimitVerdict.shape.slot.unwrap(),
  CallBudget: RESPONSES.CallBudget,
  Budget: RESPONSES.Budget,
  BudgetChange: RESPONSES.BudgetChange,
  Budgets: RESPONSES.Budgets,
  PolicyBudget: RESPONSES.PolicyBudget,
  PolicyBudgets: RESPONSES.PolicyBudgets,
  LimitVerdict: RESPONSES.LimitVerdict,
  LimitResult: RESPONSES.LimitResult,
  Policy: RESPONSES.Policy,
  Policies: RESPONSES.Policies,
  Override: RESPONSES.Override,
  Overrides: RESPONSES.Overrides,
  BlockedSubject: RESPONSES.BlockedSubject,
  BlockedSubjects: RESPONSES.BlockedSubjects,
  OverrideFields: RESPONSES.SubjectUsage.shape.override.unwrap(),
  SubjectUsage: RESPONSES.SubjectUsage,
  PolicyActivity: RESPONSES.PolicyActivity,
  RefusedSubject: RESPONSES.RefusedSubject,
  LimitActivity: RESPONSES.LimitActivity,
  UsageResult: RESPONSES.UsageResult,
  PlanPhase: RESPONSES.PlanPhase,
  UsagePart: RESPONSES.UsagePart,
  UsageRow: RESPONSES.UsageRow,
  LeftOutCounter: RESPONSES.LeftOutCounter,
  UsagePage: RESPONSES.UsagePage,
  Rebilled: RESPONSES.GrantChange.shape.rebilled.unwrap(),
  UsageDivision: RESPONSES.UsageDivision,
  LeftOut: RESPONSES.LeftOut,
  RebilledRow: RESPONSES.RebilledRow,
  RebilledPage: RESPONSES.RebilledPage,
  WriteOff: RESPONSES.WriteOff,
  GrantChange: RESPONSES.GrantChange,
  Grants: RESPONSES.Grants,
  Notice: RESPONSES.Notice,
  Notices: RESPONSES.Notices,
  Webhook: RESPONSES.Webhook,
  Webhooks: RESPONSES.Webhooks,
  WebhookSecret: RESPONSES.WebhookSecret,
  Undelivered: RESPONSES.Undelivered,
  WebhookRemoved: RESPONSES.WebhookRemoved,
  ClosedPeriod: RESPONSES.ClosedPeriod,
  Gap: RESPONSES.Gap,
  NoticeMessage: RESPONSES.NoticeMessage,
  PeriodMessage: RESPONSES.PeriodMessage,
  GapMessage: RESPONSES.GapMessage,
  PlanLimit: RESPONSES.Plan.shape.limits.valueType,
  Plan: RESPONSES.Plan,
  Plans: RESPONSES.Plans,
  ScheduledChange: RESPONSES.Assignment.shape.next.unwrap(),
  Assignment: RESPONSES.Assignment,
  SubjectLimit: RESPONSES.SubjectLimit,
  Subject: RESPONSES.Subject,
  FoundSubject: RESPONSES.FoundSubjects.shape.subjects.element,
  FoundSubjects: RESPONSES.FoundSubjects,
  RefusedCall: RESPONSES.SubjectRefusals.shape.refusals.element,
  SubjectRefusals: RESPONSES.SubjectRefusals,
  ErasedPolicy: RESPONSES.Erasure.shape.policies.element,
  Discarded: RESPONSES.Erasure.shape.discarded.element,
  Erasure: RESPONSES.Erasure,
  AppliedExpiry: RESPONSES.AppliedExpiry,
  Leader: RESPONSES.Leader,
  Member: RESPONSES.Member,
  RemovedMember: RESPONSES.Configuration.shape.removed.element,
  Configuration: RESPONSES.Configuration,
  Pause: RESPONSES.NodeStatus.shape.paused.unwrap(),
  CatchUp: RESPONSES.MemberStatus.shape.catchUp.unwrap(),
  MemberStatus: RESPONSES.MemberStatus,
  Members: RESPONSES.Members,
  MembershipChange: RESPONSES.MembershipChange,
  FaultTolerance: RESPONSES.MembershipPlan.shape.before,
  Refusal: RESPONSES.MembershipPlan.shape.refusal.unwrap(),
  MembershipPlan: RESPONSES.MembershipPlan,
  Transferred: RESPONSES.Transferred,
  LateExpiry: RESPONSES.ClockReset.shape.next.element,
  ClockReset: RESPONSES.ClockReset,
  Peer: RESPONSES.NodeStatus.shape.peers.element,
  RedisRefusal: RESPONSES.NodeStatus.shape.redisRefusals.unwrap().element,
  NodeStatus: RESPONSES.NodeStatus,
  Permissions: RESPONSES.CreatedToken.shape.may,
  TokenRateLimit: RESPONSES.CreatedToken.shape.rateLimit.unwrap(),
  Token: RESPONSES.Tokens.shape.tokens.element,
  CreatedToken: RESPONSES.CreatedToken,
  ChangedValues: RESPONSES.ChangedValues,
  ChangeRecord: RESPONSES.ChangeRecord,
  ChangeRecords: RESPONSES.ChangeRecords,
  LastBackup: RESPONSES.LastBackup,
  BackupLog: RESPONSES.BackupLog,
  BackupStatus: RESPONSES.BackupStatus,
  Problem: RESPONSES.Problem,
  WatchOpened: EVENTS.WatchOpened,
  WatchChange: EVENTS.WatchChange,
  WatchResync: EVENTS.WatchResync,
  ClusterEvent: EVENTS.ClusterEvent,
};

/** The client passes these on as they arrive, so each gets only a type. */
const TYPED = { NodePicture: EVENTS.NodePicture, Tally: tally };

/** The part of JSON Schema that the response schemas produce. */
interface JsonSchema {
  readonly $ref?: string;
  readonly type?: string;
  readonly description?: string;
  readonly const?: unknown;
  readonly enum?: readonly string[];
  readonly minimum?: number;
  readonly items?: JsonSchema;
  /** A nullable value: its schema, and then that of null. */
  readonly anyOf?: readonly JsonSchema[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema;
  readonly required?: readonly string[];
}

/** The source text of a TypeScript type, and of the reader that decodes it. */
interface Source {
  readonly type: string;
  readonly reader: string;
}

/** Fewer equal fields may be a coincidence. */
const BASE_FIELDS_MIN = 4;

/** The formatter gives each literal of a longer union its own line. */
const LITERALS_PER_LINE_MAX = 10;

const HEADER = `/** Generated from src/node/schemas by \`npm run docs\`. Do not edit. */

import {
  boolean,
  int64,
  list,
  number,
  object,
  oneOf,
  optional,
  type Readers,
  record,
  string,
} from "./readers.ts";
`;

/** Whether wire.ts has a table of readers with this name. */
export function isDecoded(name: string): boolean {
  return Object.hasOwn(DECODED, name);
}

/** The expected content of src/client/encoding/wire.ts. */
export function generatedWire(): string {
  const registry = z.registry<{ id: string }>();
  for (const [id, schema] of Object.entries({ ...DECODED, ...TYPED })) registry.add(schema, { id });
  const { schemas } = z.toJSONSchema(registry, { io: "input", unrepresentable: "any", uri: (id) => id });
  const tables = new Map<string, readonly Source[]>();
  const declarations = Object.entries(schemas).map(([name, schema]) => {
    const fields = translateFields(schema as JsonSchema, "");
    const { base, own } = inherit(fields, tables);
    const { type, reader } = joinFields(own, "");
    if (name in DECODED) tables.set(name, fields);
    const table = name in DECODED ? `export const ${name}: Readers<${name}> = ${reader};\n` : "";
    // Unlike an interface, a type alias is assignable to `Json`, which released programs may rely on for `{ ...result }`.
    if (name === "HeldAmount") return `export type ${name} = ${type};\n${table}`;
    return `export interface ${name} ${base === undefined ? "" : `extends ${base} `}${type}\n${table}`;
  });
  return [HEADER, ...declarations].join("\n");
}

/** Replaces a run of `fields` with the largest earlier type that has exactly those fields. The order of the fields stays. */
function inherit(
  fields: readonly Source[],
  tables: ReadonlyMap<string, readonly Source[]>,
): { readonly base?: string; readonly own: readonly Source[] } {
  for (const [base, run] of [...tables].sort(([, a], [, b]) => b.length - a.length)) {
    const start = fields.findIndex((_, at) => run.every(({ type }, i) => fields[at + i]?.type === type));
    if (start >= 0 && run.length >= BASE_FIELDS_MIN && run.length < fields.length)
      return { base, own: fields.toSpliced(start, run.length, { type: "", reader: `  ...${base},\n` }) };
  }
  return { own: fields };
}

function translateFields({ properties = {}, required = [] }: JsonSchema, indent: string): readonly Source[] {
  const inner = `${indent}  `;
  return Object.entries(properties).map(([name, field]) => {
    const notNull = Array.isArray(field.type) ? { ...field, type: field.type[0] } : field.anyOf?.[0];
    const { type, reader } = translate(notNull ?? field, inner);
    // The reader `optional` drops a field that is null.
    const isRequired = required.includes(name) && notNull === undefined;
    const description = notNull ? field.description?.replace(/\bnull\b/, "absent") : field.description;
    const comment = description === undefined ? "" : `${inner}/** ${description} */\n`;
    return {
      type: `${comment}${inner}readonly ${name}${isRequired ? "" : "?"}: ${type};\n`.replace(": \n", ":\n"),
      reader: `${inner}${name}: ${isRequired ? reader : `optional(${formatArgument(reader, inner)})`},\n`,
    };
  });
}

function joinFields(fields: readonly Source[], indent: string): Source {
  const join = (part: keyof Source): string => `{\n${fields.map((field) => field[part]).join("")}${indent}}`;
  return { type: join("type"), reader: join("reader") };
}

/** The formatter gives an argument of several lines its own indentation. */
function formatArgument(reader: string, indent: string): string {
  return reader.includes("\n") ? `\n${indent}  ${reader.replaceAll("\n", "\n  ")},\n${indent}` : reader;
}

function translate(schema: JsonSchema, indent: string): Source {
  if (schema.$ref !== undefined) return { type: schema.$ref, reader: `object(${schema.$ref})` };
  const values = schema.const === undefined ? schema.enum : [schema.const];
  // Error codes stay plain strings, because a later server may add codes.
  if (values !== undefined && !values.every((value) => Object.hasOwn(ERRORS, String(value)))) {
    const literals = values.map((value) => JSON.stringify(value));
    if (literals.length > LITERALS_PER_LINE_MAX)
      return {
        type: literals.map((literal) => `\n${indent}  | ${literal}`).join(""),
        reader: `oneOf(\n${literals.map((literal) => `${indent}  ${literal},\n`).join("")}${indent})`,
      };
    return { type: literals.join(" | "), reader: `oneOf(${literals.join(", ")})` };
  }
  switch (schema.type) {
    case "string":
    case "number":
    case "boolean":
      return { type: schema.type, reader: schema.type };
    case "integer":
      // zod gives each safe integer a minimum. The others are the exact integers of src/node/schemas/fields.ts.
      return schema.minimum === undefined
        ? { type: "bigint", reader: "int64" }
        : { type: "number", reader: "number" };
    case "array": {
      const { type, reader } = translate(schema.items ?? {}, indent);
      return {
        type: `readonly ${schema.items?.enum ? `(${type})` : type}[]`,
        reader: `list(${formatArgument(reader, indent)})`,
      };
    }
    case "object": {
      if (schema.properties === undefined && schema.additionalProperties !== undefined) {
        const value = translate(schema.additionalProperties, indent);
        return { type: `Readonly<Record<string, ${value.type}>>`, reader: `record(${value.reader})` };
      }
      const { type, reader } = joinFields(translateFields(schema, indent), indent);
      return { type, reader: `object(${reader})` };
    }
    default:
      throw new Error(`the client has no reader for the schema ${JSON.stringify(schema)}`);
  }
}
