import { describe, expect, it } from "vitest";
import type { Change } from "../../../../src/state-machine/index.ts";
import { ScriptsAreSerializable } from "../../checkers/scripts-are-serializable.ts";
import { PROGRAMS, type ProgramName, RUN_KEY } from "../../workloads/script-programs.ts";

const [A = "", B = ""] = PROGRAMS.move.declared;

function asked(program: ProgramName, { isReadOnly = false, committed = 0 } = {}): ScriptsAreSerializable {
  const checker = new ScriptsAreSerializable();
  checker.asked({ id: 1, program, isReadOnly, committed });
  return checker;
}

/** Commits a run of call 1 that sets one counter. */
function commit(
  checker: ScriptsAreSerializable,
  index: number,
  key: string,
  value: bigint,
  changed = true,
): void {
  const operations: Change[] = [
    { kind: "set", key, value },
    { kind: "set", key: RUN_KEY, value: checker.ran([1]) },
  ];
  const part = {
    kind: "done",
    results: [{ key, value, revision: index, changed }],
    replayed: false,
  } as const;
  const outcome = { kind: "done", results: [], parts: [part], replayed: false } as const;
  checker.applied([{ index, command: { operation: { kind: "list", operations } }, outcome }]);
}

describe("the simulator's checker of Redis scripts", () => {
  it("accepts a script that runs once, and detects a wrong reply or a second run", () => {
    const checker = asked("add");
    commit(checker, 1, A, 1n);
    checker.answered(1, "1");
    expect(() => checker.answered(1, "2")).toThrow("scripts are serializable");
    expect(() => checker.answered(1, undefined)).toThrow("a refused script has not happened");
    expect(() => commit(checker, 2, A, 2n)).toThrow("a script counts once");
  });

  it("detects a script that commits a wrong value, and an acknowledged script that is not in the log", () => {
    expect(() => commit(asked("add"), 1, A, 2n)).toThrow("scripts are serializable");
    expect(() => asked("add").answered(1, "1")).toThrow("scripts are serializable");
  });

  it("detects a refused script that is committed later", () => {
    const checker = asked("add");
    checker.answered(1, undefined);
    expect(() => commit(checker, 1, A, 1n)).toThrow("a refused script has not happened");
  });

  it("detects a read-only script that misses a committed write", () => {
    const checker = asked("sum", { isReadOnly: true, committed: 1 });
    const outcome = { kind: "done", results: [], replayed: false } as const;
    checker.applied([{ index: 1, command: { operation: { kind: "add", key: A, by: 1n } }, outcome }]);
    checker.answered(1, "1,");
    expect(() => checker.answered(1, ",")).toThrow("scripts are serializable");
  });

  it("detects a read-only script that adds a log entry", () => {
    expect(() => commit(asked("sum", { isReadOnly: true }), 1, A, 1n)).toThrow(
      "read-only scripts add no entry",
    );
  });

  it("detects a script call that gets a different random seed when it is executed again", () => {
    const checker = asked("sample");
    for (const seed of [7, 7]) checker.seeded(1, seed);
    expect(() => checker.seeded(1, 8)).toThrow("a script keeps its seed");
  });

  it("detects a script that changes a counter and changes it back without giving it a new revision", () => {
    expect(() => commit(asked("changeBack"), 1, B, 0n, false)).toThrow(
      "a script's change gives a new revision",
    );
  });
});
