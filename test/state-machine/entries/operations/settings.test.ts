import { describe, expect, it } from "vitest";
import { settingTooLong } from "../../../../src/state-machine/entries/operations/setting.ts";
import { decodePayload, encodePayload, type Outcome } from "../../../../src/state-machine/index.ts";
import { add, apply, item, keyed, setting } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

const DONE: Outcome = { kind: "done", results: [], replayed: false };

describe("a replicated cluster setting", () => {
  it("can be set, changed and removed, and a write that changes nothing does not increase the count of setting changes", () => {
    const table = new MemoryTable();
    const changes = (): number => table.totals().settingsChanged;
    expect(apply(table, setting("b", "1"))).toEqual(DONE);
    expect(apply(table, setting("a", "2"))).toEqual(DONE);
    expect([...table.settings()]).toEqual([
      ["a", "2"],
      ["b", "1"],
    ]);
    expect(changes()).toBe(2);
    apply(table, setting("b", "1"));
    apply(table, setting("c", undefined));
    expect(changes()).toBe(2);
    apply(table, setting("b", "3"));
    apply(table, setting("a", undefined));
    expect([...table.settings()]).toEqual([["b", "3"]]);
    expect(changes()).toBe(4);
  });

  it("can be written without changing a counter of the same name or the counters' revision", () => {
    const table = new MemoryTable();
    apply(table, add("a"));
    apply(table, setting("a", "1"));
    expect(table.totals()).toMatchObject({ revision: 1, counters: 1, settings: 1 });
    expect(table.counter("a")?.value).toBe(1n);
  });

  it("that exists is not overwritten by a write with ifAbsent, which is refused with REVISION_MISMATCH", () => {
    const table = new MemoryTable();
    const isNew = { ifAbsent: true } as const;
    expect(apply(table, setting("a", "1", isNew))).toEqual(DONE);
    for (const value of ["1", "2"])
      expect(apply(table, setting("a", value, isNew))).toMatchObject({ code: "REVISION_MISMATCH" });
    expect(table.settings().get("a")).toBe("1");
  });

  it("is changed or removed by a write with ifValue only if it has that value, and otherwise the write is refused", () => {
    const values = [undefined, "", "1", "2"];
    for (const before of values)
      for (const value of values)
        for (const ifValue of ["", "1"]) {
          const table = new MemoryTable();
          apply(table, setting("a", before));
          const outcome = apply(table, setting("a", value, { ifValue }));
          expect([outcome, table.settings().get("a")]).toMatchObject(
            before === ifValue ? [DONE, value] : [{ code: "REVISION_MISMATCH" }, before],
          );
        }
  });

  it.each(["", "é"])("written with the condition ifValue: %j survives encoding and decoding", (ifValue) => {
    const operation = setting("a", undefined, { ifValue });
    const items = [item(operation)];
    expect(decodePayload(encodePayload({ format: 7, elapsed: 0, time: 1, items })).items).toEqual(items);
  });

  it("is written once per idempotency key, and a different write with that key is refused", () => {
    const table = new MemoryTable();
    const once = keyed("k");
    apply(table, setting("a", "1", { ifAbsent: true }), { once });
    apply(table, setting("a", undefined));
    const again = apply(table, setting("a", "1", { ifAbsent: true }), { once });
    expect(again).toEqual({ ...DONE, replayed: true });
    expect(table.settings().size).toBe(0);
    const others = [setting("a", "1"), setting("a", "2", { ifAbsent: true }), setting("b", "1"), add("a")];
    for (const other of others)
      expect(apply(table, other, { once })).toMatchObject({ code: "IDEMPOTENCY_KEY_REUSED" });
  });

  it("may have a name of 255 characters and a value of 4,096, and is refused with SETTINGS_LIMIT if either is longer", () => {
    const table = new MemoryTable();
    const [name, value] = ["n".repeat(255), "v".repeat(4_096)];
    expect(apply(table, setting(name, value))).toEqual(DONE);
    expect(settingTooLong(name, value)).toBeUndefined();
    for (const [longName, longValue] of [
      [`${name}n`, ""],
      ["", `${value}v`],
    ] as const) {
      expect(apply(table, setting(longName, longValue))).toMatchObject({ code: "SETTINGS_LIMIT" });
      expect(settingTooLong(longName, longValue)).toMatch(/^The (name|value) of a setting has at most/);
    }
  });

  it("is refused with SETTINGS_LIMIT if it is new and 1,000 settings exist", () => {
    const table = new MemoryTable();
    for (let at = 0; at < 1_000; at++) apply(table, setting(`${at}`, ""));
    expect(apply(table, setting("more", ""))).toMatchObject({ code: "SETTINGS_LIMIT" });
    expect(apply(table, setting("7", "changed"))).toEqual(DONE);
    apply(table, setting("8", undefined));
    expect(apply(table, setting("more", ""))).toEqual(DONE);
    expect(table.totals()).toMatchObject({ settings: 1_000, digest: table.digestOfRows() });
  });
});

describe("the encoding of a setting", () => {
  it("matches the recorded bytes, which existing logs depend on", () => {
    const items = [
      item(setting("a", "1")),
      item(setting("a", undefined)),
      item(setting("\u{feff}a", "\u{feff}1", { ifAbsent: true })),
    ];
    const bytes = encodePayload({ elapsed: 0, items });
    expect(Buffer.from(bytes).toString("hex")).toMatchInlineSnapshot(
      `"930100939201930da161a1319201920da1619201940d91a53defbbbf6191a53defbbbf31c3"`,
    );
    expect(decodePayload(bytes).items).toEqual(items);
  });
});
