import { describe, expect, it } from "vitest";
import { fuzz } from "./fuzz.ts";
import { TARGETS } from "./targets/index.ts";

/** The same at every run; `npm run fuzz` draws another each time. */
const SEED = 20_261_121;

/** On a busy machine what takes a second may take half a minute, and that is no failure here. */
const PATIENT = { timeout: 120_000 };

/** Tests only detect hangs. The time limit of each target applies in `npm run fuzz`. */
const HANG_MS = 60_000;

describe("a fixed sample of fuzz inputs", PATIENT, () => {
  it.each(TARGETS.map((target) => [target.name, target] as const))(
    'causes no crash, hang, leak or invariant violation when it is fed to the fuzz target "%s"',
    async (_, target) => {
      const inputs = target.sample;
      const outcome = await fuzz({ ...target, msMax: HANG_MS }, { seed: SEED, from: 0, inputs });
      expect(outcome).toMatchObject({ kind: "passed", tally: { inputs } });
    },
  );
});
