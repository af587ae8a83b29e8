/** Reads the items of a JSON list with a pattern, for the fast parsers of usual bodies. */

interface CommonList<Item> {
  readonly items: Item[];
  /** The text after the closing bracket. */
  readonly rest: string;
}

interface ListForm<Item> {
  /** The list's name. It is the first field of the body. */
  readonly field: string;
  /** The source of a pattern for one item, which is a JSON object. */
  readonly item: string;
  readonly itemsMax: number;
  /** Returns undefined for an item that needs the general parser. */
  parse(match: RegExpExecArray): Item | undefined;
}

/** The parser returns undefined if the list is empty or too long, or if any item is unusual. */
export function commonListParser<Item>({
  field,
  item,
  itemsMax,
  parse,
}: ListForm<Item>): (text: string) => CommonList<Item> | undefined {
  const head = new RegExp(String.raw`\{"${field}": ?\[`, "y");
  const pattern = new RegExp(String.raw`${item}(?:, ?|\])`, "y");
  return (text) => {
    head.lastIndex = 0;
    if (!head.test(text)) return undefined;
    const items: Item[] = [];
    pattern.lastIndex = head.lastIndex;
    do {
      const match = items.length < itemsMax ? pattern.exec(text) : null;
      const parsed = match === null ? undefined : parse(match);
      if (parsed === undefined) return undefined;
      items.push(parsed);
    } while (text[pattern.lastIndex - 1] !== "]");
    return { items, rest: text.slice(pattern.lastIndex) };
  };
}
