/** The fields of a check's limits, and the validation, size, fingerprint, cluster version and encoding that follow from them. */

import { ESTIMATES_VERSION } from "../../../../base/index.ts";
import { badId } from "../../../storage/encoding/fields.ts";
import { decodeRequestedLabels } from "../../../storage/encoding/label-codec.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { MalformedBytes, type Wire } from "../../../storage/encoding/wire.ts";
import { LABEL_BYTES_MAX } from "../../../storage/event-log/subtotals.ts";
import { decodeChoice, decodeMax, decodeSubject } from "../../../storage/rules/codec.ts";
import { sumBytes } from "../../../storage/transaction/definition.ts";
import { utf8Bytes } from "../../../validate.ts";
import { decodeProposal, encodeProposal, proposalBytes } from "../../billing/proposal-codec.ts";
import { INTENTS, type Limit, type ResolvedPeriods } from "../types.ts";

type Fields = Extract<Limit, { policy: string }> & Extract<Limit, { key: string }>;
type FieldName = keyof Fields;
type AnyLimit = Partial<Fields>;

/** A field of the tuple that each limit has under tag 32. Setting the field selects that tag. */
interface Extension<Value> {
  readonly form: "extension";
  encode(value: Value, previous: AnyLimit | undefined): Wire;
  /** @param limit - has the fields of earlier rows. @returns undefined to ignore the field. */
  decode(value: unknown, limit: AnyLimit, previous: AnyLimit | undefined): Value | undefined;
}

/** A list at the end of a check with events, which has one value for each limit. It is omitted if no limit has the field. */
interface Column<Value> {
  readonly form: "column";
  encode(value: Value | undefined): Wire;
  decode(value: unknown, isUsage: boolean): Value | undefined;
}

interface Field<Value> {
  /** Why the value must not enter the log. "none": decoding checks it, or it is part of the key. */
  readonly problem: "none" | { find(value: Value): string | undefined };
  /** An upper bound for the encoded size. "fixed": the size of every limit covers it. */
  readonly bytes: "fixed" | { count(value: Value): number };
  /**
   * "always": hashed in its encoding, even if it is not set. "never": a retry may have another value. Otherwise the field adds
   * a part only if it is set, so requests without it keep their fingerprints. Parts are ordered by pass, limit and row.
   */
  readonly fingerprint: "always" | "never" | { readonly pass: 1 | 2; part(value: Value): string };
  /** The oldest cluster version that accepts the field. 0 if every peer reads it. */
  readonly version: number;
  /** "core": limit.ts encodes the field at a fixed position. A new field needs one of the other forms. */
  readonly wire: "core" | Extension<Value> | Column<Value>;
}

/** An upper bound for the encoded size of a period apart from its name. */
const PERIOD_BYTES = 32;

const CORE = { problem: "none", bytes: "fixed", fingerprint: "always", version: 0, wire: "core" } as const;

/** Fingerprints and log entries depend on the order of these rows, so a new field goes at the end. */
const FIELDS: { readonly [Name in FieldName]: Field<NonNullable<Fields[Name]>> } = {
  cost: CORE,
  at: CORE,
  policy: CORE,
  subject: CORE,
  key: CORE,
  per: CORE,
  rule: CORE,
  periods: { ...CORE, bytes: { count: periodsBytes }, fingerprint: "never" },
  event: { ...CORE, problem: { find: badId }, bytes: { count: utf8Bytes } },
  proposal: {
    problem: "none",
    bytes: { count: proposalBytes },
    fingerprint: "never",
    version: 0,
    wire: {
      form: "extension",
      encode: (proposal, previous) => proposal === previous?.proposal || encodeProposal(proposal),
      decode(value, limit, previous) {
        if (!wire.isSet(value)) return undefined;
        if (limit.policy === undefined) throw new MalformedBytes("only a policy has stored periods");
        return (value === true && previous?.proposal) || decodeProposal(value);
      },
    },
  },
  ifClosed: {
    problem: "none",
    bytes: "fixed",
    fingerprint: { pass: 1, part: () => "" },
    version: 0,
    wire: {
      form: "extension",
      encode: () => true,
      decode: (value) => (value === true ? "current" : undefined),
    },
  },
  running: {
    problem: "none",
    bytes: { count: proposalBytes },
    fingerprint: "never",
    version: 0,
    wire: {
      form: "extension",
      encode: encodeProposal,
      decode: (value, { proposal, ifClosed }) => proposal && ifClosed && decodeProposal(value),
    },
  },
  address: {
    problem: "none",
    bytes: { count: (address) => address.length },
    // The address replaces the subject there.
    fingerprint: "always",
    version: 0,
    wire: {
      form: "extension",
      encode: (address) => address,
      decode: (value, { policy }) =>
        policy === undefined ? undefined : wire.decodeOptional(value, decodeSubject),
    },
  },
  label: {
    problem: { find: badId },
    bytes: { count: utf8Bytes },
    fingerprint: { pass: 2, part: (label) => ` ${label}` },
    version: 0,
    wire: {
      form: "extension",
      encode: wire.wireString,
      decode: (value) => wire.decodeOptional(value, decodeEventLabel),
    },
  },
  lacksAmount: {
    problem: "none",
    bytes: "fixed",
    fingerprint: "never",
    version: 0,
    wire: {
      form: "column",
      encode: (value) => value === true,
      decode: (value) => value === true || undefined,
    },
  },
  reserved: {
    problem: "none",
    bytes: "fixed",
    fingerprint: { pass: 2, part: (reserved) => ` ${reserved}` },
    version: 0,
    wire: {
      form: "column",
      encode: (reserved) => (reserved === undefined ? null : wire.wireInt64(reserved)),
      decode: (value, isUsage) => (isUsage ? wire.decodeOptional(value, decodeMax) : undefined),
    },
  },
  labels: {
    problem: "none",
    bytes: { count: (labels) => 1 + sumBytes(labels, (label) => 2 + utf8Bytes(label)) },
    // A label has no control characters.
    fingerprint: { pass: 2, part: (labels) => ` ${labels.join("\n")}` },
    version: 0,
    wire: {
      form: "extension",
      encode: (labels, previous) => labels === previous?.labels || labels,
      decode: (value, _, previous) =>
        (value === true && previous?.labels) || wire.decodeOptional(value, decodeRequestedLabels),
    },
  },
  intent: {
    problem: "none",
    bytes: "fixed",
    fingerprint: { pass: 2, part: (intent) => ` ${intent}` },
    version: ESTIMATES_VERSION,
    wire: {
      form: "extension",
      encode: (intent) => INTENTS.indexOf(intent),
      decode: (value) => wire.decodeOptional(value, (index) => decodeChoice(index, INTENTS)),
    },
  },
};

function periodsBytes({ candidates, others = [] }: ResolvedPeriods): number {
  return sumBytes([...candidates, ...others], ({ name }) => PERIOD_BYTES + name.length);
}

function decodeEventLabel(value: unknown): string {
  const label = wire.decodeString(value);
  if (utf8Bytes(label) > LABEL_BYTES_MAX)
    throw new MalformedBytes(`a label has at most ${LABEL_BYTES_MAX} bytes`);
  return label;
}

/** Lists one aspect of the fields that have it, so that a check visits only those fields. */
function listFields<Aspect>(
  select: (field: Field<unknown>) => Aspect | false,
): { name: FieldName; aspect: Aspect }[] {
  return (Object.keys(FIELDS) as FieldName[]).flatMap((name) => {
    const aspect = select(FIELDS[name]);
    return aspect === false ? [] : [{ name, aspect }];
  });
}

const PROBLEMS = listFields(({ problem }) => problem !== "none" && problem);
const SIZES = listFields(({ bytes }) => bytes !== "fixed" && bytes);
const VERSIONS = listFields(({ version }) => version > 0 && version);
const EXTENSIONS = listFields(
  (field) => field.wire !== "core" && field.wire.form === "extension" && field.wire,
);
const COLUMNS = listFields((field) => field.wire !== "core" && field.wire.form === "column" && field.wire);
const PASSES = [1, 2].map((pass) =>
  listFields(
    ({ fingerprint }) => typeof fingerprint === "object" && fingerprint.pass === pass && fingerprint,
  ),
);

function setField(limit: Partial<Record<FieldName, unknown>>, name: FieldName, value: unknown): void {
  if (value !== undefined) limit[name] = value;
}

export function fieldProblem(limit: AnyLimit): string | undefined {
  for (const { name, aspect } of PROBLEMS) {
    const value = limit[name];
    const problem = value === undefined ? undefined : aspect.find(value);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

export function fieldBytes(limit: AnyLimit): number {
  let bytes = 0;
  for (const { name, aspect } of SIZES) {
    const value = limit[name];
    if (value !== undefined) bytes += aspect.count(value);
  }
  return bytes;
}

export function findFieldVersion(limits: readonly AnyLimit[]): number {
  let version = 0;
  for (const { name, aspect } of VERSIONS)
    if (aspect > version && limits.some((limit) => limit[name] !== undefined)) version = aspect;
  return version;
}

export function appendFieldParts(parts: string[], limits: readonly AnyLimit[]): void {
  for (const fields of PASSES)
    for (let at = 0; at < limits.length; at++)
      for (const { name, aspect } of fields) {
        const value = limits[at]?.[name];
        if (value !== undefined) parts.push(`${name} ${at}${aspect.part(value)}`);
      }
}

export function hasExtension(limit: AnyLimit): boolean {
  return EXTENSIONS.some(({ name }) => limit[name] !== undefined);
}

export function encodeExtension(limit: AnyLimit, previous: AnyLimit | undefined): Wire {
  const values: Wire[] = [];
  let absent = 0;
  for (const { name, aspect } of EXTENSIONS) {
    const value = limit[name];
    if (value === undefined) absent++;
    else {
      for (; absent > 0; absent--) values.push(null);
      values.push(aspect.encode(value, previous));
    }
  }
  return values;
}

export function decodeExtension(limit: AnyLimit, extension: unknown, previous: AnyLimit | undefined): void {
  const values = wire.decodeArray(extension);
  let at = 0;
  for (const { name, aspect } of EXTENSIONS)
    setField(limit, name, aspect.decode(values[at++], limit, previous));
}

export function encodeColumns(limits: readonly AnyLimit[]): Wire[] {
  return COLUMNS.map(({ name, aspect }) =>
    limits.some((limit) => limit[name] !== undefined)
      ? limits.map((limit) => aspect.encode(limit[name]))
      : undefined,
  );
}

export function decodeColumns(
  limits: readonly AnyLimit[],
  columns: readonly unknown[],
  isUsage: boolean,
): void {
  COLUMNS.forEach(({ name, aspect }, column) => {
    if (!wire.isSet(columns[column])) return;
    const values = wire.decodeArray(columns[column]);
    let at = 0;
    for (const limit of limits) setField(limit, name, aspect.decode(values[at++], isUsage));
  });
}
