/** A real node that runs on a copy of a data directory, beside the original. */

import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { freePortRange } from "../../chaos/index.ts";
import { until } from "../support/until.ts";
import {
  cluster,
  copy,
  doctor,
  env,
  follower,
  leader,
  PATIENT_MS,
  prepareCopiedNode,
} from "./copied-node.ts";
import { start } from "./processes.ts";

prepareCopiedNode();

describe("a copy of a data directory", { timeout: PATIENT_MS }, () => {
  it("that runs as a second node beside the original is reported with both addresses in the leader's log, and by doctor until it stops", async () => {
    const port = await freePortRange(1);
    const peer = `127.0.0.1:${port + 100}`;
    const clone = start(["serve", "--data", copy, "--listen", `127.0.0.1:${port}`, "--listen-peer", peer], {
      env,
    });
    const findClone = async () =>
      (await doctor("--url", cluster.urls.join(","))).find(({ code }) => code === "duplicate-node");
    await clone.until(/ready/);
    const { what } = await until(findClone, "the doctor reports the clone");
    const lines = readFileSync(cluster.log(leader), "utf8").split("\n");
    for (const text of [what, lines.find((line) => line.includes("duplicateNode"))]) {
      expect(text).toContain(peer);
      expect(text).toContain(cluster.node(follower).peer);
    }
    clone.child.kill("SIGKILL");
    await until(async () => (await findClone()) === undefined, "the report ends");
  });
});
