import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { SNAPSHOT, toBeMessage } from "./messages.ts";

describe("the test matcher toBeMessage, which compares a text with a recorded message template", () => {
  it("matches a string, a thrown error or an object's field that equals the template filled with the given values", () => {
    expect("limit: 1001 is above 1000").toBeMessage("above", "limit", 1001);
    expect({ detail: "top: 5000 is above 1000" }).toMatchObject({
      detail: expect.toBeMessage("above", "top", 5000),
    });
    expect(() => {
      throw new Error("top: 2000 is above 1000");
    }).toThrow(expect.toBeMessage("above", "top", /\d+/));
    expect(`${tmpdir()}/a-1/log\nat 127.0.0.1:4711`).toBeMessage("places");
  });

  it("does not match a message with different values or wording", () => {
    expect("limit: 1001 is above 1000").not.toBeMessage("above", "limit", 100);
    expect("limit: 1001 is above 999").not.toBeMessage("above", "limit", 1001);
    expect(undefined).not.toBeMessage("above");
  });

  it("throws for an unrecorded message unless snapshots are being updated, and then records the first text and fails a different second text", () => {
    const folder = mkdtempSync(join(tmpdir(), "raftally-messages-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const state = (snapshotUpdateState: string) => ({
      testPath: join(folder, "a.test.ts"),
      isNot: false,
      snapshotState: { snapshotUpdateState },
    });
    expect(() => toBeMessage.call(state("new"), "k is full", "full", "k")).toThrow("-u");
    expect(toBeMessage.call(state("all"), "k is full", "full", "k").pass).toBe(true);
    expect(toBeMessage.call(state("all"), "k is empty", "full", "k").pass).toBe(false);
    expect(JSON.parse(readFileSync(join(folder, SNAPSHOT), "utf8"))).toEqual({ full: "{0} is full" });
  });
});
