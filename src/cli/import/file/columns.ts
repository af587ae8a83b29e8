/** Decides which columns of a table, or which fields of a JSON object, hold the key, the value and the expiry. */

import { printable, shellWord } from "../../shared/index.ts";
import { formatList, ImportError, quote } from "../report/findings.ts";
import type { Content } from "./content.ts";
import type { LayoutOptions } from "./layout.ts";

/** The number of columns in an Excel sheet. */
export const COLUMNS_MAX = 16_384;

export interface Column extends Partial<Content> {
  /** The position, from 0. */
  readonly index: number;
  /** The name in the header; empty if the column has none. */
  readonly name: string;
  /** The cell of every row, if an option stands in for the column. */
  readonly constant?: string;
}

export interface Roles {
  readonly key: Column;
  /** The further columns of a key that the user has combined from several. */
  readonly keyRest?: readonly Column[];
  readonly value: Column;
  readonly expires: Column | undefined;
}

/* These patterns match names in the form that `words` returns. */
const KEY = /^(?:key|name|counter|id|sku)$/;
/** Names under which numbers identify a row. */
const NUMERIC_KEY = /(?:^| )(?:id|key|sku|no|nr|code|barcode|ean|upc|gtin|isbn)$/;
/** Names that can only mean a count. */
const COUNT = /^(?:counts?|quantity|qty|stock)$/;
/** Names that may mean a count, but also a price or an article number. */
const AMOUNT = /^(?:value|total|amount|number)$/;
/** Numeric columns that nobody would import as the value. */
const NEVER_A_VALUE =
  /(?:^| )(?:id|sku|no|nr|code|zip|row|index|rank|year|month|week|day|date|time|timestamp|at|revision|version|term)$/;
/** Names that may mean a time or a count, so the cells decide. */
const MAYBE_TIME = /updated|created|modified|seen/;
/** Names that mean only a time, such as `lastUpdated`. In `bytes_seen`, the name also says what is counted. */
const ONLY_TIME =
  /(?:^(?!seen$)|(?:^| )(?:last|first|date|time) ?)(?:updated|created|modified|seen)(?: ?(?:at|on|date|time|timestamp|ts|utc|unix|epoch|[mun]?s))*$/;
export const UNITS: readonly string[] = ["units", "tokens", "requests", "calls", "credits", "bytes"];
/** Names that mention a unit, but mean no amount of it, such as `tokens_per_second`. */
const NO_AMOUNT =
  /(?:^| )(?:per|price|cost|rate|ratio|share|position|avg|average)(?: |$)| (?:id|at|time|rank)$/;
/** Columns that are the key only if the user chooses them. */
const NEVER_A_KEY = /(?:^| )(?:at|timestamp|created|updated|modified|notes?|comments?|remarks?|description)$/;
/** The names under which pandas, R, SQL and spreadsheets number the rows. */
const INDEX = /^(?:#|unnamed 0|index|idx|row(?: ?(?:id|num|number))?|no|nr|rank)$/;
const EXPIRY =
  /^(?:expir(?:e|es|y|ation) ?(?:at|on|in|date|time|timestamp)?|ends(?: at)?|valid ?until|p?ttl|time to live)(?: (?:utc|s|secs?|seconds|ms|millis|milliseconds|minutes|hours|days))?$/;
/** Names such as `session_expires`, which may be the expiry of the counter or of something else. */
const MAYBE_EXPIRY = /(?:^| )(?:expir(?:e|es|y|ation)|ttl|valid (?:to|till|through|until))(?: |$)/;

const NAME_CHARACTERS_MAX = 256;

/** Splits a name into lowercase words, so that `expiresAt`, `expires_at` and `Expires At` are the same. */
export function words(name: string): string {
  return name
    .slice(0, NAME_CHARACTERS_MAX)
    .replace(/(?<=\p{Ll})(?=\p{Lu})/gu, " ")
    .toLowerCase()
    .replace(/[^\p{L}\p{N}%#]+/gu, " ")
    .trim();
}

export function isKeyName(name: string): boolean {
  return KEY.test(words(name));
}

export function isValueName(name: string): boolean {
  return COUNT.test(words(name)) || AMOUNT.test(words(name));
}

export function isPosition(choice: string): boolean {
  return /^[1-9][0-9]*$/.test(choice);
}

export function isSameName(a: string, b: string): boolean {
  return a.trim().toLowerCase() === b.trim().toLowerCase();
}

/** Whether an option such as `sku` or `sku+warehouse` has this name. */
export function isChosen(name: string, choice: string): boolean {
  return (
    isSameName(name, choice) || choice.split("+").some((part) => !isPosition(part) && isSameName(name, part))
  );
}

export function label({ name, index }: Column): string {
  return name === "" ? `column ${index + 1}` : name;
}

/** @throws {ImportError} if no column or several columns fit a role. */
export function assignRoles(all: readonly Column[], options: LayoutOptions, noun: "column" | "field"): Roles {
  if (all.length > COLUMNS_MAX) throw tooWide("The file", noun);
  const keyParts = options.keyColumn === undefined ? [] : findParts(all, options.keyColumn, "--key-column");
  const [key, ...keyRest] = keyParts;
  const value = findChosen(all, options.valueColumn, "--value-column");
  const free = all.filter((column) => !keyParts.includes(column) && column !== value);
  const expires = findChosen(all, options.expiresColumn, "--expires-column") ?? findExpiry(free, options);
  const chosen = [...keyParts, value, expires].filter((column) => column !== undefined);
  if (new Set(chosen).size < chosen.length)
    throw new ImportError(
      `The same ${noun} was chosen twice.`,
      `a different ${noun} for each of --key-column, --value-column and --expires-column`,
    );
  const rest = free.filter((column) => column !== expires);
  const [first, second] = rest;
  if (first !== undefined && rest.length === 1 && (key === undefined) !== (value === undefined))
    return { key: key ?? first, keyRest, value: value ?? first, expires };
  if (noun === "column" && first && second && rest.length === 2 && key === undefined && value === undefined)
    return { ...assignPair(first, second), expires };
  const keys = key === undefined ? keyCandidates(rest) : [key];
  const values = value === undefined ? valueCandidates(rest, keys, options) : [value];
  if (keys[0] === undefined || values[0] === undefined || keys.length > 1 || values.length > 1)
    throw unclear(all, { key: keys, value: values }, noun);
  return { key: keys[0], keyRest, value: values[0], expires };
}

/** For a map of objects, whose keys are in no column. @throws {ImportError} if no field or several fields fit. */
export function findValue(all: readonly Column[], options: LayoutOptions): Column {
  if (all.length > COLUMNS_MAX) throw tooWide("The file", "field");
  if (all.length === 0)
    throw new ImportError("The objects have no values.", "check that it is the right file");
  const chosen = findChosen(all, options.valueColumn, "--value-column");
  const values = chosen === undefined ? valueCandidates(all, [], options) : [chosen];
  if (values[0] === undefined || values.length > 1) throw unclear(all, { value: values }, "field");
  return values[0];
}

export function tooWide(subject: string, noun: string): ImportError {
  return new ImportError(`${subject} has more than ${COLUMNS_MAX} ${noun}s.`, "one counter on each line");
}

/** Whether `other` has numbers in a unit that the name of `value` has too, such as tokens. */
export function hasSameUnit(value: Column, other: Column): boolean {
  const terms = ({ name }: Column): string[] => words(name.replace(/s?[ _]?count$/i, "s")).split(" ");
  const isShared = UNITS.some((unit) => terms(value).includes(unit) && terms(other).includes(unit));
  return isShared && isNumeric(other) && !NO_AMOUNT.test(words(other.name));
}

/** Stops at a *rival*: an ignored column that could be the value just as well. */
export function refuseRivals(
  { key, keyRest = [], value, expires }: Partial<Roles> & Pick<Roles, "value">,
  all: readonly Column[],
  options: LayoutOptions,
  noun: "column" | "field",
): void {
  if (options.valueColumn !== undefined) return;
  const ignored = all.filter((column) => ![key, ...keyRest, value, expires].includes(column));
  const isOnlyTime = ({ name }: Column): boolean => ONLY_TIME.test(words(name));
  const fitting = valueCandidates([value, ...ignored], key ? [key] : [], options, isOnlyTime);
  const rest = all.filter((column) => ![key, ...keyRest, expires].includes(column));
  // A value without a usual name was guessed from its content, so it must be the only candidate.
  const guessed = new Set(isValueName(value.name) ? [] : valueCandidates(rest, [], options));
  const rivals = ignored.filter(
    (one) => guessed.has(one) || (fitting.includes(one) && hasTimes(one)) || hasSameUnit(value, one),
  );
  if (rivals.length > 0) throw unclear(all, { value: [value, ...rivals] }, noun);
}

/** pandas and TinyDB name the objects of a map by their row numbers. */
export function refuseRowNumbers({ isRowNumber }: Content, columns: readonly Column[]): void {
  const texts = columns.filter(({ kind, name }) => kind === "text" && !NEVER_A_KEY.test(words(name)));
  if (isRowNumber && texts.length > 0)
    throw new ImportError(
      "The keys look like row numbers.",
      `${suggest("--key-column", texts)}, or --exact-names if they are IDs`,
    );
}

export function describeKey({ key, keyRest = [], value, expires }: Roles, all: readonly Column[]) {
  const parts = [key, ...keyRest];
  const longer = all
    .filter((column) => ![...parts, value, expires].includes(column) && !NEVER_A_KEY.test(words(column.name)))
    .filter(({ kind, name }) => kind === "text" || / (?:id|no|code)$/.test(words(name)))
    .map((column) => ({
      ...column,
      name: [...parts, column].map(({ name, index }) => name || index + 1).join("+"),
    }));
  const others = all
    .filter((column) => column !== value && column !== expires && !NEVER_A_KEY.test(words(column.name)))
    .filter(({ kind, name }) => kind === "text" || (kind === "integer" && NUMERIC_KEY.test(words(name))))
    .sort((a, b) => Number(b.isDistinct) - Number(a.isDistinct));
  return {
    key: parts.map(label).join("+"),
    isCombined: keyRest.length > 0,
    longerKeys: suggest("--key-column", longer),
    likelyKeys: suggest("--key-column", others),
  };
}

/** Returns undefined if a part is missing. */
export function joinKey(parts: readonly (string | undefined)[]): string | undefined {
  return parts.includes(undefined) ? undefined : parts.join(":");
}

/** Finds the columns of a choice such as `sku+warehouse`, unless one column has that name. */
export function findParts(all: readonly Column[], choice: string, option: string): readonly Column[] {
  const parts = all.some(({ name }) => isSameName(name, choice)) ? [choice] : choice.split("+");
  return parts.flatMap((part) => findChosen(all, part, option) ?? []);
}

/** A name takes precedence over a position, so that a column can be named 2026. */
function findChosen(all: readonly Column[], choice: string | undefined, option: string): Column | undefined {
  if (choice === undefined) return undefined;
  const exact = all.filter(({ name }) => name === choice);
  const named = exact.length > 0 ? exact : all.filter(({ name }) => isSameName(name, choice));
  if (named.length > 1)
    throw new ImportError(
      `Several columns are named ${quote(choice)}.`,
      named.map(({ index }) => `${option} ${index + 1}`).join(" or "),
    );
  const found = named[0] ?? all.find(({ index }) => isPosition(choice) && index + 1 === Number(choice));
  if (found !== undefined) return found;
  throw new ImportError(
    `The file has no ${quote(choice)} for ${option}. It has ${listNames(all)}.`,
    `${option} with one of these names, or with a position such as 1`,
  );
}

/** @throws {ImportError} if several names fit, or if a name only resembles an expiry. */
export function findExpiry(columns: readonly Column[], { noExpiry }: LayoutOptions): Column | undefined {
  if (noExpiry === true) return undefined;
  const certain = preferring("expires", named(columns, EXPIRY));
  if (certain.length === 1) return certain[0];
  const possible = certain.length > 0 ? certain : named(columns, MAYBE_EXPIRY);
  if (possible.length === 0) return undefined;
  throw new ImportError(
    `The expiry could be in ${possible.map((column) => quote(label(column))).join(" or ")}.`,
    `${suggest("--expires-column", possible)}, or --no-expiry to import counters that never expire`,
  ).assuming({ expiresColumn: nameOrPosition(possible[0]) });
}

function named(columns: readonly Column[], pattern: RegExp): readonly Column[] {
  return columns.filter(({ name }) => pattern.test(words(name)));
}

/** The names that `raftally export` writes win over all others. */
function preferring(name: string, columns: readonly Column[]): readonly Column[] {
  const exact = columns.filter((column) => words(column.name) === name);
  return exact.length > 0 ? exact : columns;
}

function isNumeric({ kind }: Column): boolean {
  return kind === "integer" || kind === "fraction";
}

/** A first column without a name is an index in any order if other columns have names, as in a sorted data frame. */
function isIndex(column: Column, all: readonly Column[]): boolean {
  if (column.kind !== "integer" || column.name !== "")
    return isNumeric(column) && INDEX.test(words(column.name));
  return column === all[0] && (column.isRowNumber === true || all.some(({ name }) => name !== ""));
}

function keyCandidates(columns: readonly Column[]): readonly Column[] {
  const usual = preferring("key", named(columns, KEY));
  const possible = columns.filter(
    (column) => !NEVER_A_KEY.test(words(column.name)) && !isIndex(column, columns),
  );
  const texts = possible.filter(({ kind, name }) => kind === "text" && !isValueName(name));
  const [only] = usual;
  // A numeric `id` often just numbers the rows of a database table, whose real key is a text column.
  if (
    only !== undefined &&
    usual.length === 1 &&
    isNumeric(only) &&
    /^(?:id|counter)$/.test(words(only.name))
  )
    return [only, ...texts.filter(({ isDistinct }) => isDistinct === true || only.isRowNumber === true)];
  if (only !== undefined) return usual;
  // Text that repeats, such as a plan beside a customer number, may describe the key rather than be the key.
  const numbers = possible.filter(({ kind, name }) => kind === "integer" && !isValueName(name));
  const hasRivals =
    texts.some(({ isDistinct }) => isDistinct === false) && possible.filter(isNumeric).length > 1;
  return [...new Set([...texts, ...named(possible, / (?:id|key|sku)$/), ...(hasRivals ? numbers : [])])];
}

function hasTimes({ name, isUnixTime }: Column): boolean {
  return isUnixTime === true && MAYBE_TIME.test(words(name));
}

function valueCandidates(
  columns: readonly Column[],
  keys: readonly Column[],
  { scale }: LayoutOptions,
  isTime: (column: Column) => boolean = hasTimes,
): readonly Column[] {
  const usual = columns.filter(({ name }) => isValueName(name));
  const candidates = keys.some(({ name }) => words(name) === "key") ? preferring("value", usual) : usual;
  const [only] = candidates;
  if (candidates.length > 1 || COUNT.test(words(only?.name ?? ""))) return candidates;
  if (words(only?.name ?? "") === "value" && keys.some(({ name }) => words(name) === "key"))
    return candidates;
  const mayBeScaled = ({ name }: Column): boolean =>
    scale !== undefined || (only === undefined && !NO_AMOUNT.test(words(name)));
  // A vague name such as `number` loses its claim if another column has whole numbers too.
  const fits = (column: Column): boolean =>
    (column.kind === "integer" || (isNumeric(column) && mayBeScaled(column))) &&
    !NEVER_A_VALUE.test(words(column.name)) &&
    !isTime(column) &&
    !isIndex(column, columns);
  const found = columns.filter((column) => column === only || (fits(column) && !keys.includes(column)));
  if (only !== undefined) return found;
  // A column that is mostly "not kept" is never the guess, but it makes any other guess unsafe.
  const withMixed = columns.filter(
    (column) =>
      fits(isNumeric(column) ? column : { ...column, kind: column.mixedKind ?? "text" }) &&
      !keys.includes(column),
  );
  return withMixed.length > 1 ? withMixed : found;
}

/** In a table with two columns the key comes first, unless the names or the cells show otherwise. */
function assignPair(first: Column, second: Column): Omit<Roles, "expires"> {
  const inOrder = { key: first, value: second };
  // `counter` can name either column: `counter,value` and `name,counter` are both common.
  const isKey = ({ name }: Column): boolean =>
    /(?:^| )(?:key|name|id|sku)$|^(?:user|customer|product|item)$/.test(words(name));
  const forOrder = isKey(first) || isValueName(second.name);
  const forSwap = isKey(second) || (isValueName(first.name) && words(first.name) !== "number");
  if (!isNumeric(first)) return inOrder;
  const isOnlyKey = first.name === "" || NEVER_A_VALUE.test(words(first.name)) || !isNumeric(second);
  if (!forSwap && (forOrder || (second.kind !== "text" && isOnlyKey))) return inOrder;
  const isCount =
    isValueName(first.name) || !(first.isRowNumber === true || NEVER_A_VALUE.test(words(first.name)));
  // A name such as `stock` or `value` is too weak a reason to swap two columns of numbers.
  if (!forOrder && isCount && (isKey(second) || !isNumeric(second))) return { key: second, value: first };
  throw unclear([first, second], { key: [first, second], value: [first, second] }, "column");
}

function unclear(
  all: readonly Column[],
  candidates: Readonly<Partial<Record<"key" | "value", readonly Column[]>>>,
  noun: string,
): ImportError {
  const open = Object.entries(candidates).filter(([, columns]) => columns.length !== 1);
  const sentences = open.flatMap(([role, columns]) =>
    columns.length > 1 ? `Several ${noun}s could be the ${role}: ${listNames(columns)}.` : [],
  );
  const unknown = open.flatMap(([role, columns]) => (columns.length === 0 ? `the ${role}` : []));
  if (unknown.length > 0)
    sentences.push(
      `The names do not show where to find ${unknown.join(" and ")}. The ${noun}s are ${listNames(all)}.`,
    );
  const placeholder = all.every(({ name }) => name === "") ? "POSITION" : "NAME";
  const advice = open.map(([role, columns]) =>
    columns.length > 1 ? suggest(`--${role}-column`, columns) : `--${role}-column ${placeholder}`,
  );
  const key = candidates.key?.find(({ isDistinct }) => isDistinct) ?? candidates.key?.[0];
  const value = candidates.value?.find((column) => column !== key);
  const assumed = value && {
    valueColumn: nameOrPosition(value),
    ...(key && { keyColumn: nameOrPosition(key) }),
  };
  return new ImportError(sentences.join(" "), advice.join(", and ")).assuming(assumed);
}

export function nameOrPosition(column: Column | undefined): string {
  return column?.name || String((column?.index ?? 0) + 1);
}

export function listNames(columns: readonly Column[]): string {
  return formatList(columns.map((column) => quote(label(column))));
}

const SUGGESTED_MAX = 4;

export function suggest(option: string, columns: readonly Column[]): string {
  const argument = ({ name, index }: Column): string =>
    name === "" || columns.some((other) => other.index !== index && other.name === name)
      ? String(index + 1)
      : shellWord(printable(name));
  return columns
    .slice(0, SUGGESTED_MAX)
    .map((column) => `${option} ${argument(column)}`)
    .join(" or ");
}
