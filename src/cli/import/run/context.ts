import type { IMPORT_OPTIONS, ParsedBy, Terminal } from "../../shared/index.ts";
import type { Source } from "../file/source.ts";

export type Values = ParsedBy<typeof IMPORT_OPTIONS>["values"];

export interface Run {
  readonly source: Source;
  readonly values: Values;
  readonly terminal: Terminal;
  /** Whether the user has set the timeout, and so wants to wait that long for a cluster that is down. */
  readonly hasTimeout: boolean;
}
