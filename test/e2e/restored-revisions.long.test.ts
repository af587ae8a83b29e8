/** A restored or recovered cluster never issues a revision that the old cluster may have issued. */

import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFailed, onTestFinished } from "vitest";
import { freePorts, RedisConnection } from "../../chaos/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { run, start } from "../cli/processes.ts";
import { requires } from "../support/capability.ts";
import { checkOutRelease, LATEST_RELEASE } from "../support/released.ts";

const LONG = { timeout: 400_000 };

/** Starts a node, whose output is shown if the test fails. @param ports - for HTTP, peers and Redis. */
async function serve(ports: readonly number[], ...flags: readonly string[]) {
  const [api = "", peer = "", redis = ""] = ports.map((port) => `127.0.0.1:${port}`);
  const listen = ["--listen", api, "--listen-peer", peer, "--listen-redis", redis];
  const running = start(["serve", ...flags, ...listen, "--election-timeout", "2s"]);
  onTestFailed(() => void process.stderr.write(running.text()));
  await running.until(/"ready"/);
  const url = `http://${api}`;
  return { ...running, url, client: new RaftallyClient({ urls: [url], timeoutMs: 60_000 }) };
}

/** Returns the name and ID of the first event of a watch that resumes after `lastEventId`. */
async function resume(url: string, lastEventId: number): Promise<string> {
  const response = await fetch(`${url}/v1/watch`, { headers: { "Last-Event-ID": `${lastEventId}` } });
  expect(response.status).toBe(200);
  let text = "";
  for await (const chunk of response.body ?? []) {
    text += Buffer.from(chunk).toString();
    if (/^data: /m.test(text)) break;
  }
  return `${/^event: (\w+)/m.exec(text)?.[1]} ${/^id: (\d+)/m.exec(text)?.[1]}`;
}

/** Checks that only the `fresh` revision of the counter "stock" is valid, and sets the counter to 1. */
async function expectOutdated(url: string, lost: number, fresh: number): Promise<void> {
  const stock = `${url}/v1/counters/stock`;
  const read = async (revision: number): Promise<number> =>
    (await fetch(stock, { headers: { "If-None-Match": `"${revision}"` } })).status;
  const write = async (revision: number): Promise<number> => {
    const headers = { "If-Match": `"${revision}"`, "Content-Type": "application/json" };
    return (await fetch(stock, { method: "PUT", headers, body: '{"value":1}' })).status;
  };
  expect([await read(lost), await read(fresh)]).toEqual([200, 304]);
  expect([await write(lost), await write(fresh)]).toEqual([412, 200]);
  expect(await resume(url, lost)).toBe(`resync ${fresh + 1}`);
  expect(await resume(url, fresh)).toBe(`change ${fresh + 1}`);
}

it.for(["restore", "recover"])(
  "after raftally %s, ETags and watch positions of lost writes never match a new revision",
  LONG,
  async (how, context) => {
    requires(context, "history");
    const folder = mkdtempSync(join(tmpdir(), "raftally-revisions-"));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const [oldData, data, backup] = [join(folder, "old"), join(folder, "new"), join(folder, "old.backup")];
    const ports = await freePorts(3);
    const old = await serve(ports, "--id", "n1", "--data", oldData, "--cluster-id", "old", "--new-cluster");
    const kept = await old.client.increment("kept");
    if (how === "restore") await run(["backup", backup, "--url", old.url, "--timeout", "1m"]);
    else {
      old.child.kill("SIGSTOP");
      cpSync(oldData, data, { recursive: true });
      old.child.kill("SIGCONT");
    }
    const lost = await old.client.set("stock", 5);
    old.child.kill("SIGKILL");
    await old.ended;

    const startedUs = Date.now() * 1_000;
    const addresses = ["--listen", `127.0.0.1:${ports[0]}`, "--listen-peer", `127.0.0.1:${ports[1]}`];
    const flags = how === "restore" ? [backup, "--id", "n1", ...addresses] : ["--yes-lose-data"];
    const made = JSON.parse(
      (await run([how, ...flags, "--data", data, "--cluster-id", "new", "--resume", "--json"])).out,
    );
    const { url, client } = await serve(ports, "--data", data);
    const fresh = await client.set("stock", 9);
    await expectOutdated(url, lost.revision, fresh.revision);
    expect(made).toMatchObject({ revision: kept.revision, newRevision: fresh.revision - 1 });
    expect(fresh.revision).toBeGreaterThan(startedUs);
    expect(await client.get("kept")).toMatchObject({ revision: kept.revision });

    const redis = new RedisConnection(ports[2] ?? 0);
    onTestFinished(() => void redis.socket.destroy());
    for (const command of ["WATCH stock", "MULTI", "INCR stock"]) await redis.ask(...command.split(" "));
    expect(await redis.ask("EXEC")).toBe("*1\r\n:2\r\n");
    expect(await redis.ask("EVAL", "return redis.call('INCRBY', KEYS[1], 2)", "1", "stock")).toBe(":4\r\n");

    const joining = ["--join", `127.0.0.1:${ports[1]}`, "--join-as", "voter"];
    const joined = await Promise.all(
      ["j1", "j2"].map(async (id) =>
        serve(await freePorts(3), "--id", id, "--data", join(folder, id), ...joining),
      ),
    );
    const urls = joined.map((node) => node.url);
    await useClient(await releasedClient(LATEST_RELEASE.commit), urls);
    await useClient(RaftallyClient, urls);
    const state = async (one: string): Promise<unknown> => {
      const { revision, digest } = (await (await fetch(`${one}/v1/cluster`)).json()) as Record<
        string,
        number
      >;
      return { revision, digest };
    };
    await client.get("used");
    for (const one of urls) await expect.poll(() => state(one), LONG).toEqual(await state(url));
  },
);

async function releasedClient(commit: string): Promise<typeof RaftallyClient> {
  const release = checkOutRelease(commit);
  return (await import(join(release, "src/client/index.ts"))).RaftallyClient;
}

/** Sends and receives revisions of 16 digits. */
async function useClient(Client: typeof RaftallyClient, urls: readonly string[]): Promise<void> {
  const client = new Client({ urls, timeoutMs: 60_000 });
  const { revision } = await client.increment("used", {}, { idempotencyKey: `${Math.random()}` });
  expect(revision).toBeGreaterThan(1e15);
  expect(await client.get("used")).toMatchObject({ revision });
  await expect(client.set("used", 0, { ifRevision: revision - 1 })).rejects.toMatchObject({
    code: "REVISION_MISMATCH",
  });
  expect(await client.set("used", -1, { ifRevision: revision })).toMatchObject({ revision: revision + 1 });
  for await (const event of client.watch({ key: "used", after: revision })) {
    expect(event).toMatchObject({ kind: "change", revision: revision + 1 });
    break;
  }
}
