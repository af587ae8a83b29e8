import { describe, expect, it } from "vitest";
import { fieldNames } from "../../../src/base/index.ts";
import { decodePlanLimits, encodePlanLimits } from "../../../src/state-machine/plans/codec.ts";
import type { PlanLimit } from "../../../src/state-machine/plans/types.ts";

/** Does not compile while a field that plans can set is missing. */
const SAMPLE: Required<PlanLimit> = { max: 5n, burst: 9n, enforce: false, maxOverage: 2n };

function roundTrip(limit: PlanLimit): PlanLimit | undefined {
  return decodePlanLimits(encodePlanLimits(new Map([["api", limit]]))).get("api");
}

describe("a plan's limit", () => {
  it.each(fieldNames("plan"))("keeps %s when it is encoded and decoded", (name) => {
    expect(SAMPLE[name]).toBeDefined();
    expect(roundTrip({ [name]: SAMPLE[name] })).toEqual({ [name]: SAMPLE[name] });
  });

  it("decodes without the fields that only an override can have", () => {
    const override = { ...SAMPLE, zone: "Europe/Berlin", anchor: "2026-01-31", fullSubject: "acme" };
    expect(roundTrip(override)).toStrictEqual(SAMPLE);
  });
});
