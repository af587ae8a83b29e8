import type { IMPORT_OPTIONS, ParsedBy, Terminal } from "../shared/index.ts";
import type { Source } from "./source.ts";

export type Values = ParsedBy<typeof IMPORT_OPTIONS>["values"];

export interface Run {
  readonly source: Source;
  readonly values: Values;
  readonly terminal: Terminal;
}
