/**
 * An erasure without `force` removes a period of the invoiced policy only after the job has invoiced all its usage. After an erasure that
 * no call has raced with or followed, no row has the name. limits-hold.ts compares each step and all later calls with the model.
 */

import type { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import { searchAfterBacklog } from "../../state-machine/kits/running-steps.ts";
import type { ErasedPeriod } from "../../state-machine/model/naive-erasure.ts";
import { Violation } from "../engine/violation.ts";
import { BILLED, type Invoice } from "./invoices-hold.ts";
import type { Execution } from "./reference.ts";

/** The names that are long enough for a search, and of which none contains another. */
const SEARCHABLE = /customer-\d+\.example/g;

export class ErasuresHold {
  readonly #saw: (name: string) => void;
  /** The index of the last command that could store each name. */
  readonly #usedAt = new Map<string, number>();
  /** The index of the first read of each name's last complete erasure. */
  readonly #erasedAt = new Map<string, number>();

  constructor(saw: (name: string) => void) {
    this.#saw = saw;
  }

  applied(executions: readonly Pick<Execution, "index" | "text" | "command">[]): void {
    for (const { index, text, command } of executions)
      for (const name of command.operation.kind === "erase" ? [] : (text.match(SEARCHABLE) ?? []))
        this.#usedAt.set(name, index);
  }

  erased(subject: string, firstIndex: number): void {
    this.#erasedAt.set(subject, firstIndex);
  }

  ended(
    table: MemoryTable,
    unforced: readonly ErasedPeriod[],
    invoices: readonly Pick<Invoice, "key" | "used">[],
  ): void {
    for (const { key, value } of unforced.filter((period) => period.key.startsWith(`${BILLED}:`))) {
      if (!invoices.some((invoice) => invoice.key === key && invoice.used === value))
        throw new Violation("an erasure loses no invoice", `${key} had ${value}, which no invoice has`);
      this.#saw("invoiced periods erased");
    }
    for (const [name, usedAt] of this.#usedAt) {
      if (usedAt > (this.#erasedAt.get(name) ?? 0)) continue;
      // A webhook keeps the key of a parked period until its receiver accepts the gap.
      const [row] = searchAfterBacklog(table, name).filter((one) => !one.startsWith("settings"));
      if (row !== undefined) throw new Violation("an erased name is in no row", row);
      this.#saw("searches for an erased name");
    }
  }
}
