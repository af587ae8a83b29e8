/**
 * Recognizes the zero of Excel's accounting formats, which is saved as a dash with one space before it and at least one after it.
 * Any other dash may stand for an unknown value.
 */

const PADDED_DASH = /^ - +$/;
const QUOTED = /"[^"]*"/g;

/**
 * Whether the padding of a dash shows that Excel wrote it. In a table whose cells are aligned or spaced out, every dash is padded.
 * @param beginning - the first characters of the file.
 */
export function mayHaveZeroDashes(beginning: string, separator: string): boolean {
  if (![",", ";", "\t"].includes(separator)) return false;
  const lines = beginning
    .replace(QUOTED, "text")
    .split("\n")
    .filter((line) => line.includes(separator));
  const aligned = lines.filter((line) => line.split(separator).some(isAligned));
  // The widest cells of an aligned table have no padding, and a spreadsheet may have a few stray spaces.
  return aligned.length * 3 < lines.length;
}

/** Excel puts at most one space before a cell, and then also a space or a parenthesis after it. */
function isAligned(cell: string, index: number): boolean {
  if (cell.trim() === "") return false;
  if (cell.startsWith(" ")) return cell.startsWith("  ") || !/[ )]$/.test(cell);
  return index === 0 && cell.endsWith(" ");
}

/**
 * Returns the indexes of the cells that are padded dashes.
 * @param text - the row as it is in the file, because the CSV parser trims the cells that have no quotes.
 */
export function findZeroDashes(
  text: string,
  cells: readonly string[],
  separator: string,
): readonly number[] | undefined {
  if (!text.includes(" - ")) return undefined;
  const untrimmed = text.replace(QUOTED, "text").replaceAll("\n", "").split(separator);
  const isPadded = (cell: string, index: number): boolean =>
    PADDED_DASH.test(cell) ||
    (cell === "-" && untrimmed.length === cells.length && PADDED_DASH.test(untrimmed[index] ?? ""));
  return cells.flatMap((cell, index) => (isPadded(cell, index) ? index : []));
}
