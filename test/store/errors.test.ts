import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import { initJoining, loadIdentity } from "../../src/store/directory/identity.ts";
import { CorruptionError, LOST_ADVICE, STATE_ADVICE } from "../../src/store/errors.ts";
import { SNAPSHOT_ADVICE } from "../../src/store/snapshots/snapshot-manifest.ts";
import { temporaryDirectory } from "./real-log.ts";

let directory: ReturnType<typeof temporaryDirectory>;
beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => directory.remove());

/** What a person at a terminal has to be told. */
const COMMANDS = /`raftally serve --join`.*`raftally member replace OLD NEW`/;

async function messageOf(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    () => "",
    (error: Error) => error.message,
  );
}

describe("the advice in the error messages of a node that has lost data", () => {
  it("names `raftally serve --join` and `raftally member replace` for a corrupt log, snapshot or state.db", async () => {
    const file = "log/00000000000000000001.wal";
    const found = "append 7 is damaged";
    for (const advice of [undefined, SNAPSHOT_ADVICE, STATE_ADVICE]) {
      const error = new CorruptionError({ file, offset: 80, found, ...(advice !== undefined && { advice }) });
      expect(error.message).toMatch(/^log\/0+1\.wal at byte 80: append 7 is damaged; .*\.$/);
      expect(error.message).toMatch(COMMANDS);
      expect(error.found).toBe(found);
    }
    expect(new CorruptionError({ file, found }).message).toBeMessage("default corruption advice");
  });

  it("names `raftally serve --join` and `raftally member replace` if identity.json is damaged or missing", async () => {
    writeFileSync(join(directory.path, "identity.json"), "{");
    expect(await messageOf(loadIdentity(directory.path))).toMatch(COMMANDS);
    const lost = join(directory.path, "lost");
    mkdirSync(join(lost, "log"), { recursive: true });
    expect(await messageOf(initJoining(lost, nodeId("n1")))).toMatch(COMMANDS);
  });

  it("has no leading capital or final period, so that other messages can embed it", () => {
    expect(LOST_ADVICE).toMatch(COMMANDS);
    expect(LOST_ADVICE).not.toMatch(/\.$|^[A-Z]/);
  });
});
