import { describe, expect, it } from "vitest";
import type { FaultId } from "../engine/faults.ts";
import { World } from "../engine/world.ts";
import { type Case, formatCase, parseCase, worldOf } from "./case.ts";
import { calm, featuresOf } from "./features.ts";
import { shrink } from "./shrink.ts";
import type { Trial } from "./trial.ts";

const HAPPENED: readonly FaultId[] = [
  "crash 1",
  "crash 2",
  "pause 1",
  "partition 1",
  "partition 2",
  "stop 1",
];
const BROKEN = { invariant: "I0 of the test", message: "I0 of the test: it broke", atMs: 100 };
const OTHER = { invariant: "I1 another", message: "I1 another: it broke", atMs: 50 };

/** A world that breaks if both of these happen; and in another way, if only the first does. */
function run({ faults = HAPPENED, profile }: Case): Trial {
  const happened = HAPPENED.filter((id) => faults.includes(id));
  const first = happened.includes("crash 2");
  const second = happened.includes("partition 1") && (profile?.nodes ?? 3) >= 3;
  const broken = first && second ? BROKEN : first ? OTHER : undefined;
  const listed = happened.map((id) => ({ id, atMs: 1, what: "something" }));
  return { broken, faults: listed, result: undefined };
}

describe("shrinking a failing simulator case", () => {
  it("keeps only the faults and features that the violation needs", () => {
    const told: string[] = [];
    const shrunk = shrink({ seed: 5 }, BROKEN, { run, mayGoOn: () => true, told: (text) => told.push(text) });
    expect(shrunk?.case.faults).toEqual(["crash 2", "partition 1"]);
    expect(shrunk?.minimal).toBe(true);
    expect(shrunk?.broken).toBe(BROKEN);
    expect(told.at(-1)).toBeDefined();
    const { profile } = shrunk?.case ?? {};
    expect(profile === undefined ? [] : featuresOf(profile)).toEqual([]);
    expect(profile).toMatchObject({ nodes: 3, clients: 1, keys: 1 });
  });

  it("returns the unfinished case, marked as not minimal, when the time is up", () => {
    const shrunk = shrink({ seed: 5 }, BROKEN, { run, mayGoOn: () => false, told: () => undefined });
    expect(shrunk?.case.faults).toEqual(HAPPENED);
    expect(shrunk?.minimal).toBe(false);
  });

  it("returns nothing if the case does not reproduce the same violation", () => {
    const other = { ...BROKEN, invariant: "I2 never seen" };
    expect(shrink({ seed: 5 }, other, { run, mayGoOn: () => true, told: () => undefined })).toBeUndefined();
  });
});

describe("a saved simulator case", () => {
  it("reads back with the same profile, and omits disabled features from the file", () => {
    const { profile } = new World(4);
    const quiet = { ...calm(profile), crashEveryMs: 70 };
    const text = formatCase({ seed: 4, invariant: "I0", profile: quiet, faults: ["crash 3"] });
    const read = parseCase(text);
    expect(Object.keys(read.profile ?? {})).toContain("crashEveryMs");
    expect(Object.keys(read.profile ?? {})).not.toContain("pauseEveryMs");
    expect(worldOf(read).profile).toEqual(quiet);
  });

  it.each([
    ["is an array", "[]", "a seed"],
    ["is a number", "3", "an object"],
    ["has a fractional seed", '{"seed":1.5}', "a seed"],
    ["has an unknown field", '{"seed":1,"fault":[]}', "has no fault"],
    ["has an unknown profile setting", '{"seed":1,"profile":{"crashes":3}}', "has no crashes"],
    ["has a malformed fault name", '{"seed":1,"faults":["crash"]}', "faults are a list of names"],
  ])("is rejected if its JSON %s", (_, text, why) => {
    expect(() => parseCase(text)).toThrow(why);
  });
});
