/** Reads the rows of JSON Lines, and of a JSON document: a list of objects, or a map from keys to values or objects. */

import { isObject } from "../../../base/index.ts";
import { type Json, printExact } from "../../../client/index.ts";
import { formatList, ImportError, quote } from "../report/findings.ts";
import {
  assignRoles,
  COLUMNS_MAX,
  type Column,
  describeKey,
  findExpiry,
  findValue,
  isChosen,
  isKeyName,
  isSameName,
  isValueName,
  joinKey,
  refuseRivals,
  refuseRowNumbers,
  words,
} from "./columns.ts";
import { describeContent } from "./content.ts";
import { EXAMPLE, parseMember, quoteLongFractions, splitFields, splitMembers } from "./json-text.ts";
import { LateRivals } from "./late-rivals.ts";
import type { Layout, LayoutOptions, Row } from "./layout.ts";
import { type Source, splitLines, TEXT_BYTES_MAX } from "./source.ts";
import { FENCE, isFence } from "./stray-lines.ts";

type Fields = Readonly<Record<string, Json | undefined>>;

/** The bracket alone is not enough, because a CSV file may start with one too, as in `{user1}:visits,5`. */
export const JSON_START = /^\s*(?:\{\s*["}]|\[\s*["[{\]0-9])/;

/** The rows of a document are parsed in chunks of about this size. */
const CHUNK_CHARACTERS = 262_144;

/** Stands for the key column of a map in the summary. */
const MAP_KEYS = "field names";

/** The text of an item, or the name and the text of an object in a map. */
type Member = string | readonly [string, string];

interface Items<Item extends Member = string> extends Pick<Layout, "name" | "unit" | "notes"> {
  /** Yields the text of each line, or of each item of a list. */
  readonly chunks: () => AsyncIterable<readonly Item[]> | Iterable<readonly Item[]>;
  /** Set if the only item is the whole document, which may instead map keys to values. */
  readonly single?: {
    readonly text: string;
    readonly document: Fields;
    readonly nested: readonly string[];
    readonly hasLists: boolean;
  };
}

/** @throws {ImportError} if the structure is ambiguous. */
export async function jsonLayout(source: Source, beginning: string, options: LayoutOptions): Promise<Layout> {
  const items = await splitItems(source, beginning, options);
  const { single } = items;
  const map = findObjectMap(items, options);
  if (map !== undefined) return itemsLayout(map, new ObjectReader(options, [...map.notes], true));
  if (single === undefined || (!single.hasLists && isOneCounter(single.document, options)))
    return itemsLayout(items, new ObjectReader(options, [...items.notes]));
  if (options.format !== "json") refuseRecord(single.document, source, options);
  if (single.nested.length === 0) return mapLayout(single.text);
  throw new ImportError(
    `These fields have a list or an object instead of a number: ${formatList(single.nested.map(quote))}.`,
    `one list of ${EXAMPLE}, or a map such as {"visits":{"count":5}}`,
  );
}

export async function splitItems(source: Source, beginning: string, options: LayoutOptions): Promise<Items> {
  // Refuse deep nesting in the first line before the whole file is loaded.
  parseMember(beginning.split("\n", 1).join(""));
  if (options.format === "jsonl" || (await hasSeveralObjects(source)))
    return { chunks: () => readLines(source, options), name: "JSON Lines", unit: "Line", notes: [] };
  if (source.bytes > TEXT_BYTES_MAX)
    throw new ImportError(
      `A JSON document can have at most ${TEXT_BYTES_MAX / 1_048_576} MB.`,
      "JSON Lines, with one object on each line",
    );
  let text = "";
  for await (const part of source.text()) text += part;
  text = options.round ? quoteLongFractions(text.trim()) : text.trim();
  if (isFence(text.slice(text.lastIndexOf("\n") + 1)))
    throw new ImportError(`The last line is not JSON: ${FENCE.why}.`, FENCE.advice);
  const list = (items: string, notes: string[] = []): Items => ({
    chunks: () => inChunks(splitMembers(items)),
    name: "JSON",
    unit: "Item",
    notes,
  });
  if (!text.startsWith("{")) return list(text);
  // The first fields show the kind of object. Nested values stay unparsed, and count as null.
  const fields: (readonly [string, string])[] = [];
  for (const field of splitFields(text)) if (fields.push(field) > COLUMNS_MAX) break;
  const nested = fields.filter(([, value]) => /^[[{]/.test(value));
  const document = Object.fromEntries(
    fields.map(([name, value]) => [name, /^[[{]/.test(value) ? null : parseMember(value)]),
  );
  const [first, second] = nested.filter(([, value]) => /^\[\s*\{/.test(value));
  if (first !== undefined && second === undefined) return list(first[1], describeWrapper(document, first[0]));
  const single = { text, document, nested: nested.map(([name]) => name), hasLists: first !== undefined };
  return { ...list(`[${text}]`), single };
}

async function* readLines(
  source: Source,
  { round }: LayoutOptions,
): AsyncGenerator<readonly string[], void, void> {
  for await (const lines of splitLines(source.text())) yield round ? lines.map(quoteLongFractions) : lines;
}

/** Finds a map such as `{"a":{"count":1}}`, which is the whole document or its only nested field. */
function findObjectMap({ single, ...items }: Items, options: LayoutOptions): Items<Member> | undefined {
  if (single === undefined || single.nested.length === 0) return undefined;
  const { text, document } = single;
  // `{"name":"a","total":3,"days":{…}}` is one counter, but an object named `name` or `total` is neither its key nor its value.
  const scalars = Object.fromEntries(Object.entries(document).filter(([, value]) => value !== null));
  if (isOneCounter(document, options) && isOneCounter(scalars, options)) return undefined;
  const map = (of: string, notes: string[]) => ({ ...items, notes, chunks: () => inChunks(splitFields(of)) });
  const outer = countFields(text);
  const [field, content] = outer.lastObject;
  const inner = countFields(outer.objects === 1 && outer.lists === 0 ? content : "{}");
  if (inner.objects > 0 && inner.objects === inner.all) return map(content, describeWrapper(document, field));
  if (outer.objects < outer.all) return undefined;
  // The only member of `{"views":{"home":10}}` is more likely a wrapper than the counter `views`.
  const isClear = outer.all > 1 || (inner.objects === 0 && inner.hasCount);
  if (isClear || options.valueColumn !== undefined) return map(text, []);
  throw new ImportError(
    `${quote(field)} could be a wrapper or a counter.`,
    "--value-column NAME if it is one counter, or a file with only the map of counters",
  );
}

interface FieldCounts extends Record<"all" | "objects" | "lists", number> {
  hasCount: boolean;
  lastObject: readonly [name: string, text: string];
}

function countFields(text: string): FieldCounts {
  const found: FieldCounts = { all: 0, objects: 0, lists: 0, hasCount: false, lastObject: ["", ""] };
  for (const field of splitFields(text)) {
    found.all += 1;
    found.hasCount ||= /^(?:count|value)$/i.test(field[0]);
    if (field[1].startsWith("[")) found.lists += 1;
    if (field[1].startsWith("{")) [found.objects, found.lastObject] = [found.objects + 1, field];
  }
  return found;
}

function* inChunks<T>(items: Iterable<T>): Generator<readonly T[], void, void> {
  let chunk: T[] = [];
  let characters = 0;
  for (const item of items) {
    chunk.push(item);
    characters += String(item).length + 1;
    if (characters < CHUNK_CHARACTERS) continue;
    yield chunk;
    [chunk, characters] = [[], 0];
  }
  yield chunk;
}

/** Whether the first line is a complete object or list, and more lines follow. */
async function hasSeveralObjects(source: Source): Promise<boolean> {
  let first: string | undefined;
  for await (const lines of splitLines(source.text())) {
    for (const line of lines) {
      if (line.trim() === "") continue;
      // An invalid first line is a bad row, unless the next object continues it.
      if (first !== undefined && /^\s*\{/.test(first) && line.startsWith("{"))
        return !/[[,:]$/.test(first.trimEnd());
      if (first !== undefined)
        return /[\]}]$/.test(first.trimEnd()) && typeof parseMember(first) === "object";
      first = line;
    }
  }
  return false;
}

/** An object with more numeric fields than this is a map of counters, even if one of them is named `id`. */
const RECORD_FIELDS_MAX = 8;

/** Whether the fields of a single object are the key and the value of one counter. */
function isOneCounter(fields: Fields, { keyColumn, valueColumn, format }: LayoutOptions): boolean {
  const names = Object.keys(fields);
  const find = (choice: string | undefined, isUsual: (name: string) => boolean): string | undefined =>
    names.find((name) => (choice === undefined ? isUsual(name) : isChosen(name, choice)));
  const key = find(keyColumn, isKeyName);
  const value = find(valueColumn, isValueName);
  if (key === undefined || value === undefined) return false;
  if (keyColumn !== undefined || names.some((name) => isKeyName(name) && typeof fields[name] === "string"))
    return true;
  return format !== "json" && names.length <= RECORD_FIELDS_MAX;
}

/** Stops if an object such as `{"page_id":17,"views":5}` may be one row, and not a map from keys to values. */
function refuseRecord(fields: Fields, source: Source, { keyColumn, valueColumn }: LayoutOptions): void {
  const names = Object.keys(fields);
  const hasKeyField = names.some((name) => /^\w+$/.test(name) && /(?:^| )(?:id|key|sku)$/.test(words(name)));
  const hasText = Object.values(fields).some(
    (value) => typeof value === "string" && /^\D/.test(value.replace(/^[-+]/, "")),
  );
  const isRecord = names.length > 1 && names.length <= RECORD_FIELDS_MAX && (hasKeyField || hasText);
  const isLines = /\.(?:jsonl|ndjson)(?:\.gz)?$/i.test(source.name);
  if (!isRecord && !isLines && keyColumn === undefined && valueColumn === undefined) return;
  throw new ImportError(
    `The file has one object, which could be one row or a counter for each field. The fields are ${formatList(names.map(quote))}.`,
    "--key-column NAME and --value-column NAME if it is one row, or --format json if each field is a counter",
  );
}

/** Reports what surrounds the list or the map in a document such as the response of `GET /v1/counters`. */
function describeWrapper(document: Fields, list: string): string[] {
  const others = Object.keys(document).filter((name) => name !== list);
  const notes =
    others.length === 0 ? [] : [`Ignored fields outside ${quote(list)}: ${formatList(others.map(quote))}.`];
  const isPage = typeof document["next"] === "string";
  return isPage ? [...notes, 'The file has a "next" field, so it is only one page of a longer list.'] : notes;
}

function itemsLayout({ chunks, name, unit }: Items<Member>, reader: ObjectReader): Layout {
  async function* rows(): AsyncGenerator<readonly Row[], void, void> {
    let line = 0;
    for await (const members of chunks()) {
      const texts = members.map((member) => (typeof member === "string" ? member : member[1]));
      const items = texts.map((text) => (text.trim() === "" ? undefined : nameCells(parseMember(text))));
      reader.chooseNames(items, members);
      yield items.flatMap((item, index): Row | [] => {
        line += 1;
        const member = members[index];
        if (item !== undefined)
          return reader.read(item, line, typeof member === "object" ? member[0] : undefined);
        if (unit === "Line" && texts[index]?.trim() === "") return [];
        if (isFence(texts[index] ?? "")) return { kind: "invalid", line, ...FENCE };
        return {
          kind: "invalid",
          line,
          why: `the ${unit.toLowerCase()} is not valid JSON`,
          advice: `complete ${EXAMPLE}`,
        };
      });
    }
    reader.finish();
  }
  return { name, unit, origin: "json", columns: () => reader.columns(), notes: reader.notes, rows };
}

/** Converts a pair such as `["apples",100]` to an object. */
function nameCells(item: Json | undefined): Json | undefined {
  return Array.isArray(item) && item.length === 2 ? { "column 1": item[0], "column 2": item[1] } : item;
}

function mapLayout(text: string): Layout {
  async function* rows(): AsyncGenerator<readonly Row[], void, void> {
    let line = 0;
    for (const fields of inChunks(splitFields(text))) {
      yield fields.map(([key, written]): Row => {
        line += 1;
        const value = parseMember(written);
        if (value === undefined)
          return { kind: "invalid", line, why: "the value is not valid JSON", advice: "a number" };
        return { kind: "data", line, key, value: valueText(value), expires: undefined };
      });
    }
  }
  const columns = { key: MAP_KEYS, value: "field values", expires: [], ignored: [] };
  return { name: "JSON", unit: "Item", origin: "json", columns: () => columns, notes: [], rows };
}

/** Limits the memory for a file in which every object has different fields. */
const FIELD_NAMES_MAX = 10_000;

/** Converts objects to rows. The first objects decide which fields hold the key and the value. */
class ObjectReader {
  readonly notes: string[];
  readonly #options: LayoutOptions;
  /** Whether each object's key is its name in a map, instead of one of its fields. */
  readonly #isKeyedByName: boolean;
  #names: Readonly<Record<"key" | "value", string>> | undefined;
  #keyRest: readonly string[] = [];
  #key: ReturnType<typeof describeKey> | undefined;
  /** The role of each field name that has occurred. */
  readonly #roles = new Map<string, "key" | "keyRest" | "value" | "expires" | "ignored">();
  /** For each expiry field, whether its objects take their expiry from it or from another field. */
  readonly #isExpiryUsed = new Map<string, boolean>();
  #rivals: LateRivals | undefined;
  /** The fields of the first objects, and the ignored fields of later ones. */
  readonly #fields = new Map<string, Column>();

  constructor(options: LayoutOptions, notes: string[], isMap: boolean = false) {
    this.#options = options;
    this.#isKeyedByName = isMap && options.keyColumn === undefined;
    this.notes = notes;
  }

  /** @throws {ImportError} if the chosen expiry field is in none of the objects. */
  columns(): ReturnType<Layout["columns"]> {
    const having = (role: string): string[] =>
      [...this.#roles].flatMap(([name, own]) =>
        (this.#isExpiryUsed.get(name) === false ? "ignored" : own) === role ? name : [],
      );
    const expires = having("expires");
    const ignored = having("ignored");
    const { expiresColumn } = this.#options;
    if (expiresColumn !== undefined && expires.length === 0)
      throw new ImportError(
        `No object has the field ${quote(expiresColumn)}.`,
        "another name for --expires-column",
      );
    return { key: "key", value: "value", ...this.#names, ...this.#key, expires, ignored };
  }

  read(item: Json, line: number, nameInMap: string | undefined): Row {
    const names = this.#names;
    if (!isObject(item) || names === undefined)
      return { kind: "invalid", line, why: "this is not a JSON object", advice: EXAMPLE };
    const field = (name: string, role: string): Json | undefined =>
      Object.hasOwn(item, name)
        ? item[name]
        : item[Object.keys(item).find((own) => this.#role(own) === role) ?? name];
    const first = this.#isKeyedByName ? nameInMap : field(names.key, "key");
    const parts = [first, ...this.#keyRest.map((name) => item[name])];
    if (parts.some((part) => typeof part === "object" && part !== null))
      return { kind: "invalid", line, why: "the key is a list or an object", advice: EXAMPLE };
    const expiries = Object.keys(item).filter((name) => this.#role(name) === "expires");
    const column =
      expiries.length > 1 ? findExpiry(expiries.map(unnumbered), this.#options)?.name : expiries[0];
    for (const name of expiries) this.#noteExpiryField(name, name === column);
    const text = column === undefined ? undefined : cellText(item[column]);
    const expires = column === undefined || text === undefined ? undefined : { text, column };
    const key = joinKey(parts.map(cellText));
    if (this.#rivals?.isOpen) this.#watch(item, this.#rivals);
    return { kind: "data", line, key, value: valueText(field(names.value, "value")), expires };
  }

  #watch(item: Fields, rivals: LateRivals): void {
    for (const [name, value] of Object.entries(item)) {
      if (typeof value === "object" || this.#role(name) !== "ignored") continue;
      if (!this.#fields.has(name) && this.#fields.size < FIELD_NAMES_MAX)
        this.#fields.set(name, { index: -1, name, isUndecided: true });
      const field = this.#fields.get(name);
      if (field?.isUndecided) rivals.add(field, valueText(value));
    }
  }

  /** Call it after the last object. @throws {ImportError} if a field of the later objects could be the value too. */
  finish(): void {
    this.#rivals?.finish("field");
  }

  /** @throws {ImportError} if the field is the expiry of some objects, and would be ignored in others. */
  #noteExpiryField(name: string, isUsed: boolean): void {
    if (this.#isExpiryUsed.get(name) === !isUsed)
      throw new ImportError(
        `Some objects have their expiry in ${quote(name)}, and others have an additional expiry field.`,
        "--expires-column NAME to choose one field, or --no-expiry to import counters that never expire",
      );
    if (this.#roles.has(name)) this.#isExpiryUsed.set(name, isUsed);
  }

  /** Chooses among the fields of the first object and, because it may be incomplete, those that most objects have. */
  chooseNames(items: readonly (Json | undefined)[], members: readonly Member[]): void {
    const objects = this.#names === undefined ? items.filter((item) => isObject(item)) : [];
    const [first] = objects;
    if (first === undefined) return;
    const fields = new Map<string, (Json | undefined)[]>();
    for (const [name, value] of objects.flatMap((object) => Object.entries(object)))
      fields.getOrInsert(name, []).push(value);
    // In a map, the fields may be data, such as days, so even a rare one could be the value.
    const rareMax = this.#isKeyedByName ? 0 : objects.length / 2;
    const all = [...fields].map(([name, values]) => {
      const cells = values.flatMap((value) => (typeof value === "object" ? [] : (valueText(value) ?? [])));
      const isRare = !Object.hasOwn(first, name) && values.length <= rareMax;
      return { index: -1, name, isRare, ...describeContent(cells) };
    });
    for (const field of all) this.#fields.set(field.name, field);
    const columns = all.filter(({ isRare }) => !isRare).map((column, index) => ({ ...column, index }));
    // The expiry is looked up in each object, because an object without one may leave out the field.
    const others = columns.filter(({ name }) => !this.#isExpiry(name));
    if (this.#isKeyedByName) {
      const value = findValue(others, this.#options);
      this.#names = { key: MAP_KEYS, value: value.name };
      const keys = members.flatMap((member) => (typeof member === "string" ? [] : member[0]));
      if (!this.#options.exactNames) refuseRowNumbers(describeContent(keys), others);
      refuseRivals({ value }, others, this.#options, "field");
      this.#rivals = new LateRivals(value, this.#options);
      return;
    }
    const roles = assignRoles(
      others,
      { ...this.#options, expiresColumn: undefined, noExpiry: true },
      "field",
    );
    this.#names = { key: roles.key.name, value: roles.value.name };
    this.#key = describeKey(roles, others);
    this.#keyRest = roles.keyRest?.map(({ name }) => name) ?? [];
    for (const name of this.#keyRest) this.#roles.set(name, "keyRest");
    const rare = all.filter(({ isRare, name }) => isRare && !this.#isExpiry(name));
    refuseRivals(roles, [...others, ...rare], this.#options, "field");
    this.#rivals = new LateRivals(roles.value, this.#options);
  }

  #isExpiry(name: string): boolean {
    const { keyColumn, valueColumn, expiresColumn } = this.#options;
    if (expiresColumn !== undefined) return isSameName(name, expiresColumn);
    if ([keyColumn, valueColumn].some((choice) => choice !== undefined && isChosen(name, choice)))
      return false;
    return findExpiry([unnumbered(name)], this.#options) !== undefined;
  }

  #role(name: string): string {
    const known = this.#roles.get(name);
    if (known !== undefined) return known;
    const main = (["key", "value"] as const).find((role) => isSameName(name, this.#names?.[role] ?? role));
    const role = main ?? (this.#isExpiry(name) ? "expires" : "ignored");
    if (this.#roles.size < FIELD_NAMES_MAX) this.#roles.set(name, role);
    return role;
  }
}

function unnumbered(name: string): Column {
  return { index: 0, name };
}

function cellText(value: Json | undefined): string | undefined {
  if (value === undefined || value === null || value === "") return undefined;
  return typeof value === "object" ? printExact(value) : String(value);
}

export function valueText(value: Json | undefined): string | undefined {
  if (typeof value !== "number" || Number.isSafeInteger(value)) return cellText(value);
  // Long integers are parsed as bigints, so a `number` this large was written with a fraction or an exponent and has
  // lost precision. `readNumber` rejects its exponent form as rounded.
  if (Math.abs(value) > Number.MAX_SAFE_INTEGER) return value.toExponential();
  // The point in a JSON number is never a thousands separator. A fourth decimal keeps 1.234 from being read as 1234.
  return String(value).replace(/\.[0-9]{3}$/, "$&0");
}
