/** A cluster of real nodes for each test, and a copy of a follower's data directory. */

import { cpSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { raftally } from "./terminal.ts";

export const PATIENT_MS = 180_000;
export const env = { RAFTALLY_LISTEN_REDIS: "off" };

export let cluster: ProcessCluster;
export let leader: string;
export let follower: string;
/** A copy of the follower's directory, in which `hits` is 1. */
export let copy: string;

/** Every test file that uses this module must call this function, because hooks belong to a file. */
export function prepareCopiedNode(): void {
  beforeEach(async () => {
    cluster = await ProcessCluster.start({ flags: ["--election-timeout", "1s"] });
    await cluster.client().increment("hits");
    leader = await cluster.leader();
    follower = leader === "n1" ? "n2" : "n1";
    await cluster.clientOf(follower).get("hits");
    await cluster.terminate(follower);
    copy = join(cluster.directory, "copy");
    cpSync(cluster.data(follower), copy, { recursive: true });
    await cluster.startNode(follower);
  }, PATIENT_MS);
  afterEach(() => cluster.stop(), PATIENT_MS);
}

export async function doctor(...line: readonly string[]): Promise<readonly { code: string; what: string }[]> {
  return JSON.parse((await raftally(["doctor", ...line, "--json"])).out).findings;
}
