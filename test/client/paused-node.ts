/** A real node that was restored from a backup, and waits for `raftally resume`. */

import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { freePorts, startProgram } from "../../chaos/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { raftally } from "../cli/terminal.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { SECRET, startHiddenNodes } from "../support/one-address.ts";
import { until } from "../support/until.ts";

export const OPERATOR_TOKEN: string = operatorToken(SECRET);

export interface PausedNode {
  readonly url: string;
  /** An API token from the backup, with the `operate` permission. */
  readonly apiToken: string;
  resume(): Promise<void>;
}

async function operate(...argv: readonly string[]): Promise<void> {
  const { exitCode, error } = await raftally(argv, { RAFTALLY_SECRET: SECRET });
  expect(exitCode, error).toBe(0);
}

/**
 * The backup has the policy `api`, and the counter `orders` at 1.
 * @param beforeBackup - runs while the original node, which has the same URL, is still up.
 */
export async function startPausedNode(beforeBackup?: (url: string) => Promise<void>): Promise<PausedNode> {
  const [original] = await startHiddenNodes({ size: 1, advertised: "own", writes: "redirect" });
  const url = original?.url ?? "";
  const operator = new RaftallyClient({ urls: [url], token: OPERATOR_TOKEN, timeoutMs: 60_000 });
  await operator.increment("orders");
  await operator.policies.put("api", { max: 100, window: "1h" });
  const { token: apiToken } = await operator.createToken("app", { read: [""], write: [""], operate: [""] });
  await beforeBackup?.(url);
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const file = join(directory.path, "counts.backup");
  await operate("backup", file, "--url", url);
  original?.process.child.kill("SIGKILL");
  await original?.process.ended;
  const [peerPort] = await freePorts(1);
  const flags = [
    ...["--data", join(directory.path, "data"), "--id", "r1", "--cluster-id", "restored"],
    ...["--listen", new URL(url).host, "--listen-peer", `127.0.0.1:${peerPort}`],
  ];
  await operate("restore", file, ...flags);
  const node = startProgram(["serve", ...flags, "--listen-redis", "off"], {
    env: { RAFTALLY_SECRET: SECRET, RAFTALLY_ANONYMOUS_FROM: "loopback" },
  });
  onTestFinished(async () => {
    node.child.kill("SIGKILL");
    await node.ended;
  });
  const isReady = (): Promise<boolean> =>
    fetch(`${url}/readyz?leader`).then(
      ({ ok }) => ok,
      () => false,
    );
  await node.whileRunning(until(isReady, "the restored node leads"));
  return { url, apiToken, resume: () => operate("resume", "--yes", "--url", url) };
}
