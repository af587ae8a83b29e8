/** The source of the scans for subjects, over the rows of a fake disk. */

import { defined } from "../../../src/base/index.ts";
import { NOTICE_SET, type StoredRows, type SubjectKeys, TABLES } from "../../../src/state-machine/index.ts";
import { compareKeys } from "../../../src/state-machine/keys.ts";
import { PERIODS } from "../../../src/state-machine/storage/period-rows/period-rows.ts";
import { PLANS } from "../../../src/state-machine/storage/rules/plan-rows.ts";

interface Keyed {
  readonly key?: string;
  readonly set?: string;
  readonly id?: string;
}

/** The disk must not change while the result is in use. */
export function memorySubjectKeys(disk: Pick<StoredRows, "all" | "existing">): SubjectKeys {
  const tables = new Map<string, readonly Keyed[]>();
  return {
    page({ table: name, set }, prefix, from) {
      const table = defined(
        TABLES.find((one) => one.name === name),
        "test: the table exists",
      );
      const rows = tables.get(name) ?? [...(disk.all(table) as Iterable<Keyed>)];
      tables.set(name, rows);
      const keys = rows.flatMap(
        (row) => (set === undefined ? (row.key ?? row.set) : row.set === set ? row.id : []) ?? [],
      );
      return keys.filter((key) => key.startsWith(prefix) && compareKeys(key, from) >= 0).slice(0, 2);
    },
    assignment: ({ set = "" }, id) => disk.existing(PLANS, set, id).values[0],
    notices: () =>
      [...disk.all(PERIODS)].flatMap(({ set, id, values }) =>
        set === NOTICE_SET ? [[id, values[0]] as const] : [],
      ),
  };
}
