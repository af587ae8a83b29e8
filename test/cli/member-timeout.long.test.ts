/** Follows the advice of a member command that has timed out, on real nodes. */

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { expect, it, onTestFinished } from "vitest";
import { freePortRange } from "../../chaos/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { start } from "./processes.ts";
import { raftally } from "./terminal.ts";

/** A proxy for a peer port that drops all connections until `isOpen` is set, so that its node cannot catch up. */
async function startGate(port: number): Promise<{ address: string; isOpen: boolean }> {
  const server = createServer((socket) => {
    if (gate.isOpen) pipeline(socket, connect(port, "127.0.0.1"), socket, () => socket.destroy());
    else socket.destroy();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const gate = { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, isOpen: false };
  return gate;
}

it.each([
  ["add URL", "wait", "n1 voter, n2 learner"],
  ["promote n2", "learner", "n1 voter, n2 voter"],
  ["replace n1 n2", "learner", "n2 voter"],
  ["replace n1 URL", "wait", "n2 voter"],
])(
  "member %s advises a second run after its timeout, and that run finishes the change",
  { timeout: 180_000 },
  async (words, joinAs, expected) => {
    const directory = mkdtempSync(join(tmpdir(), "raftally-member-timeout-"));
    onTestFinished(() => rmSync(directory, { recursive: true, maxRetries: 5 }));
    const port = await freePortRange(2);
    const address = (offset: number): string => `127.0.0.1:${port + offset}`;
    const [first, second] = [`http://${address(0)}`, `http://${address(1)}`];
    const serve = (id: string, at: number, ...more: readonly string[]) => {
      const where = ["--listen", address(at), "--listen-peer", address(at + 100)];
      return start(["serve", "--id", id, "--data", join(directory, id), ...where, ...more]);
    };
    const client = new RaftallyClient({ urls: [first, second] });
    const roles = async (): Promise<string> =>
      (await client.members()).members.map(({ id, role }) => `${id} ${role}`).join(", ");
    const patient = { timeout: 60_000 };

    await serve("n1", 0, "--cluster-id", "c", "--new-cluster").until(/"msg":"ready"/);
    await client.increment("k");
    const gate = await startGate(port + 101);
    const n2 = serve("n2", 1, "--join", address(100), "--join-as", joinAs, "--advertise-peer", gate.address);
    if (joinAs === "wait") await n2.until(/raftally member add/);
    else await expect.poll(roles, patient).toBe("n1 voter, n2 learner");

    const line = ["member", ...words.replace("URL", second).split(" "), "--url", first];
    const timedOut = await raftally([...line, "--timeout", "3s"]);
    expect(timedOut.exitCode).toBe(1);
    expect(timedOut.error.split("\n").at(-1)).toBeMessage("catch-up timed out: advice", "n2");

    gate.isOpen = true;
    await expect.poll(async () => (await fetch(`${second}/readyz`)).status, patient).toBe(200);
    expect(await roles()).toBe("n1 voter, n2 learner");
    expect(await raftally(line)).toMatchObject({ exitCode: 0 });
    expect(await roles()).toBe(expected);
    expect((await raftally(["get", "k", "--url", second])).out).toBe("1");
  },
);
