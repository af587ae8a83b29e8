import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { freePorts } from "../../chaos/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { start } from "../cli/processes.ts";
import { raftally } from "../cli/terminal.ts";
import { oldBackup } from "../store/backup-source.ts";
import { temporaryDirectory } from "../store/real-log.ts";

it("after a backup is restored twice, a client that opened its retry-deduplication session after the first restore has its next increment counted", {
  timeout: 180_000,
}, async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const { file } = await oldBackup(directory.path, 4);
  const [api = "", peer = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const restore = async (name: string) => {
    const node = ["--id", "r1", "--cluster-id", name, "--data", join(directory.path, name)];
    const flags = [...node, "--listen", api, "--listen-peer", peer];
    // A node without a secret has no operator who could resume it.
    expect((await raftally(["restore", file, ...flags, "--resume"])).exitCode).toBe(0);
    const running = start(["serve", ...flags, "--listen-redis", "off"]);
    await running.until(/"event":"leader"/);
    return running;
  };
  const connect = () =>
    new RaftallyClient({ urls: [`http://${api}`], timeoutMs: 60_000, exactlyOnce: "sessions" });
  const [early, late] = [connect(), connect()];

  const first = await restore("first");
  await early.increment("orders");
  first.child.kill("SIGKILL");
  await first.ended;

  await restore("second");
  for (const client of [late, late, early]) await client.increment("orders");
  expect((await raftally(["get", "orders", "--url", `http://${api}`])).out).toBe("3");
});
