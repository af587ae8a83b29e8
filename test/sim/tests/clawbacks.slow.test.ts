import { expect, it } from "vitest";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { range } from "./batch.ts";

it("billing matches the reference model when voided usage events return the credits that they spent", {
  timeout: 300_000,
}, () => {
  for (const seed of range(251, sized(251, 253))) {
    const profile = { limiters: 4, billers: 3, clawbacks: true, resetEveryMs: 0, syncMs: 0 };
    expect(() => new World(seed, { length: "short", profile }).run(), `seed ${seed}`).not.toThrow();
  }
});
