/** Small values for the naive model. Floats are whole hundredths, which is all that the generators produce. */

import type { Change, RefusalCode, SmallValue } from "../../../src/state-machine/index.ts";

/** What a key holds: a counter's value, a string, or the fields of a hash. */
export type Content = bigint | string | readonly (readonly [name: string, value: string])[];

export type SmallChange = Extract<
  Change,
  { kind: "setSmall" | "addFloat" | "setFields" | "deleteFields" | "addToField" }
>;

export const SMALL_CASES = [
  "counters that became small values",
  "small values that became counters",
  "counters with IDs that had to stay integers",
  "changes refused for the type of their key",
  "hashes refused for their size",
  "hashes deleted with their last field",
  "floats added to a field",
] as const;

export type SmallCase = (typeof SMALL_CASES)[number];

export function isSmallChange(change: Change): change is SmallChange {
  return ["setSmall", "addFloat", "setFields", "deleteFields", "addToField"].includes(change.kind);
}

export function toSmall(content: Exclude<Content, bigint>): SmallValue {
  if (typeof content === "string") return `s${content}`;
  const texts = content.flat().map((text) => String.fromCharCode(text.length >> 7, text.length & 127) + text);
  return `h${texts.join("")}`;
}

export function fromSmall(small: SmallValue): Exclude<Content, bigint> {
  if (small[0] === "s") return small.slice(1);
  const texts: string[] = [];
  for (let rest = small.slice(1); rest !== ""; rest = rest.slice(2 + (texts.at(-1)?.length ?? 0)))
    texts.push(rest.slice(2, 2 + (rest.charCodeAt(0) << 7) + rest.charCodeAt(1)));
  return texts.flatMap((name, at) => (at % 2 === 0 ? [[name, texts[at + 1] ?? ""] as const] : []));
}

/** Whether a change applies to what its key holds. */
export function acceptsContent(change: Change, content: Content | undefined): boolean {
  if (content === undefined) return true;
  const isHash = typeof content === "object";
  if (["setFields", "deleteFields", "addToField"].includes(change.kind)) return isHash;
  if (typeof content === "bigint") return true;
  const fallback = { delete: "all", addFloat: "strings" }[change.kind as string];
  const accepts = ("accepts" in change ? change.accepts : undefined) ?? fallback;
  return accepts === "all" || (accepts === "strings" && !isHash);
}

interface Edited {
  /** Undefined deletes the key. */
  readonly content: Content | undefined;
  readonly reported: { readonly small?: SmallValue; readonly applied?: bigint };
}

/** The change must accept the content. */
export function editContent(change: SmallChange, content: Content | undefined): Edited | RefusalCode {
  if (change.kind === "setSmall") return { content: fromSmall(change.small), reported: {} };
  if (change.kind === "addFloat") {
    const sum = addFloats(`${content ?? 0}`, change.by);
    if (sum === undefined) return "WRONG_TYPE";
    return { content: toInteger(sum) ?? sum, reported: { small: `s${sum}` } };
  }
  let fields = typeof content === "object" ? content : [];
  const before = fields.length;
  const find = (name: string) => fields.find(([other]) => other === name);
  const put = (name: string, value: string): void => {
    fields = find(name)
      ? fields.map((one) => (one[0] === name ? [name, value] : one))
      : [...fields, [name, value]];
  };
  let sum: string | undefined;
  if (change.kind === "deleteFields") fields = fields.filter(([name]) => !change.names.includes(name));
  else if (change.kind === "setFields") {
    for (const [at, name] of change.pairs.entries())
      if (at % 2 === 0 && !(change.ifAbsent && find(name))) put(name, change.pairs[at + 1] ?? "");
  } else {
    const text = find(change.name)?.[1] ?? "0";
    const isFloat = typeof change.by === "string";
    sum = isFloat || toInteger(text) !== undefined ? addFloats(text, `${change.by}`) : undefined;
    if (sum === undefined) return "WRONG_TYPE";
    if (!isFloat && toInteger(sum) === undefined) return "COUNTER_OVERFLOW";
    put(change.name, sum);
  }
  if (fields.flat().join("").length + 4 * fields.length > 4_096) return "INVALID_BODY";
  const applied = BigInt(Math.abs(fields.length - before));
  return {
    content: fields.length === 0 ? undefined : fields,
    reported: sum ? { small: `s${sum}` } : { applied },
  };
}

function toInteger(text: string): bigint | undefined {
  return /^-?\d+$/.test(text) && `${BigInt.asIntN(64, BigInt(text))}` === text ? BigInt(text) : undefined;
}

function addFloats(...texts: readonly string[]): string | undefined {
  if (!texts.every((text) => /^-?\d+(\.\d\d?)?$/.test(text))) return undefined;
  const hundredths = texts.map((text) => {
    const [whole, fraction = ""] = text.split(".");
    return BigInt(whole + fraction.padEnd(2, "0"));
  });
  const sum = hundredths.reduce((a, b) => a + b);
  const size = sum < 0n ? -sum : sum;
  const fraction = `.${`${size % 100n}`.padStart(2, "0")}`.replace(/\.?0*$/, "");
  return `${sum < 0n ? "-" : ""}${size / 100n}${fraction}`;
}
