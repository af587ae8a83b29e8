import { describe, expect, it } from "vitest";
import { restartPause } from "../../../src/cli/local/child-node.ts";

describe("the delay before a local cluster restarts a node", () => {
  it("doubles with each consecutive crash, up to one second", () => {
    const pauses = [1, 2, 3, 4, 50].map((failures) => restartPause({ code: 1 }, failures));
    expect(pauses).toEqual([250, 500, 1_000, 1_000, 1_000]);
    expect(restartPause({ signal: "SIGSEGV" }, 3)).toBe(1_000);
    expect(restartPause({}, 3)).toBe(1_000);
  });

  it.each([
    ["SIGKILL", { signal: "SIGKILL" }],
    ["SIGTERM", { signal: "SIGTERM" }],
    ["SIGHUP", { signal: "SIGHUP" }],
    ["exit code 0", { code: 0 }],
  ])("stays at 250 ms even if the node has ended 50 times with %s", (_, death) => {
    expect(restartPause(death, 50)).toBe(250);
  });
});
