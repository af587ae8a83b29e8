/**
 * Acts as a new follower that takes a snapshot, receives a newer one, and appends two entries. Prints the name of each
 * finished step, and is killed after the given step.
 *
 *     install-snapshot.ts <data directory> <leader's snapshot, without extension> <last step>
 */

import { readFileSync, writeSync } from "node:fs";
import { nodeId, term } from "../../src/raft/index.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { markReverted } from "../../src/store/directory/reverted.ts";
import { decodeManifest } from "../../src/store/snapshots/snapshot-manifest.ts";
import { form, increments } from "./formed-directory.ts";

const [directory = "", snapshot = "", lastStep] = process.argv.slice(2);

function report(step: string): void {
  writeSync(1, `${step}\n`);
  if (step === lastStep) process.kill(process.pid, "SIGKILL");
}

const identity = await form(directory, "n2");
report("formed");
const store = await openStore({ directory, identity });
const { base } = store.recovered;
const hardState = { term: term(3), vote: nodeId("n1"), commit: base.index };
const append = increments(base, 3);
await store.write({ seq: 1, hardState, append });
report("voted");
await store.apply(append, false);
await store.takeSnapshot();
report("taken");

const { manifest } = decodeManifest(snapshot, readFileSync(`${snapshot}.json`));
const { meta } = manifest;
const incoming = await store.receiveSnapshot(manifest);
await incoming.write(readFileSync(`${snapshot}.db`));
await incoming.finish();
await store.write({ seq: 2, hardState: { ...hardState, commit: meta.index }, append: [], install: meta });
await store.write({ seq: 3, append: increments(meta, 2) });
report("acknowledged");
await store.restore(meta);
report("restored");
markReverted(directory, identity);
report("marked");
