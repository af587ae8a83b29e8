import { describe, expect, it } from "vitest";
import { judgeKeptEvents } from "../../../src/client/doctor/kept-events.ts";

const DROPPING = { name: "dropping", per: "month", keepEvents: "60d" } as const;
const OTHERS = [
  { name: "forever", per: "month" },
  { name: "longer", per: "month", expires: "400d" },
  { name: "shorter", per: "day", expires: "7d" },
  { name: "window" },
] as const;

describe("raftally doctor", () => {
  it("names the quotas whose events outlast another policy's keepEvents", () => {
    const findings = judgeKeptEvents([DROPPING, ...OTHERS]);
    expect(findings).toMatchObject([{ code: "events-keep-space", severity: "note" }]);
    const named = [DROPPING, ...OTHERS].filter(({ name }) => findings[0]?.what.includes(name));
    expect(named.map(({ name }) => name)).toEqual(["forever", "longer"]);
  });

  it("reports nothing if no policy has keepEvents, or every quota has", () => {
    expect([judgeKeptEvents(OTHERS), judgeKeptEvents([DROPPING, { name: "window" }])]).toEqual([[], []]);
  });
});
