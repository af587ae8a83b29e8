/** Detects whether a file is a table or JSON, and hands it to the matching reader. */

import { ImportError } from "../report/findings.ts";
import { SAMPLE_LENGTH } from "./cells.ts";
import { JSON_START, jsonLayout } from "./json.ts";
import type { Layout, LayoutOptions } from "./layout.ts";
import type { Source } from "./source.ts";
import { tableLayout } from "./table.ts";

/** Matches the version of a CloudEvent, in JSON or in the header of a table. */
const CLOUD_EVENTS = /"specversion"\s*:\s*"|^(?=.*\bspecversion\b)(?=.*\bsource\b)/;

/** Matches a Markdown fence or a comment above a JSON object, which would make the file look like a table. */
const ABOVE_JSON = /^(?:```|\/\/|#).*\n\s*(?:\[\s*)?\{\s*"/;

/** @throws {ImportError} if the format or the columns are ambiguous. */
export async function detectLayout(source: Source, options: LayoutOptions): Promise<Layout> {
  const { beginning, isJson } = await readBeginning(source, options);
  if (options.valueColumn === undefined && CLOUD_EVENTS.test(beginning))
    throw new ImportError(
      "The file has CloudEvents, not counters.",
      "--usage POLICY to record them as usage, or --key-column and --value-column to import counters",
    );
  return await (isJson ? jsonLayout : tableLayout)(source, beginning, options);
}

export async function readBeginning(source: Source, { format }: LayoutOptions) {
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
  if (format === undefined && ABOVE_JSON.test(beginning))
    throw new ImportError(
      "Line 1 is a comment or a code fence, but the lines below it are JSON.",
      "remove the lines that are not JSON",
    );
  return { beginning, isJson: format?.startsWith("json") ?? JSON_START.test(beginning) };
}
