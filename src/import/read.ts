/** Detects whether a file is a table or JSON, and hands it to the matching reader. */

import { SAMPLE_LENGTH } from "./cells.ts";
import { ImportError } from "./findings.ts";
import { JSON_START, jsonLayout } from "./json.ts";
import type { Layout, LayoutOptions } from "./layout.ts";
import type { Source } from "./source.ts";
import { tableLayout } from "./table.ts";

/** @throws {ImportError} if the format or the columns are ambiguous. */
export async function detectLayout(source: Source, options: LayoutOptions): Promise<Layout> {
  let text = "";
  for await (const part of source.text()) {
    text += part;
    if (text.length >= SAMPLE_LENGTH) break;
  }
  const beginning = text.slice(0, SAMPLE_LENGTH);
  if (/^[\s,;]*$/.test(beginning))
    throw new ImportError(
      `The file is empty${text.length < SAMPLE_LENGTH ? "" : " in its first 64 KB"}.`,
      "check that it is the right file",
    );
  const isJson = options.format?.startsWith("json") ?? JSON_START.test(beginning);
  return await (isJson ? jsonLayout : tableLayout)(source, beginning, options);
}
