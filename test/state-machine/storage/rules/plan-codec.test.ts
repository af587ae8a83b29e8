import { describe, expect, it } from "vitest";
import { fieldNames } from "../../../../src/base/index.ts";
import {
  decodePlanLimits,
  encodePlanLimits,
} from "../../../../src/state-machine/storage/rules/plan-codec.ts";
import type { PlanLimit } from "../../../../src/state-machine/storage/rules/plan-types.ts";

/** Does not compile while a field that plans can set is missing. */
const SAMPLE: Required<PlanLimit> = { max: 5n, burst: 9n, enforce: false, maxOverage: 2n };

function roundTrip(limit: PlanLimit): PlanLimit | undefined {
  return decodePlanLimits(encodePlanLimits(new Map([["api", limit]]))).get("api");
}

describe("a plan's limit", () => {
  it.each(fieldNames("plan"))("keeps its field %s when it is encoded and decoded", (name) => {
    expect(SAMPLE[name]).toBeDefined();
    expect(roundTrip({ [name]: SAMPLE[name] })).toEqual({ [name]: SAMPLE[name] });
  });

  it("drops the fields that only a subject's override can have, such as the time zone, when it is encoded and decoded", () => {
    const override = { ...SAMPLE, zone: "Europe/Berlin", anchor: "2026-01-31", fullSubject: "acme" };
    expect(roundTrip(override)).toStrictEqual(SAMPLE);
  });
});
