/**
 * A cluster of release 0.1.0 is upgraded node by node under load, with one node rolled back on the way. It then encrypts
 * its links, requires tokens and rotates its secret, while the same clients keep writing.
 */

import { execFile } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { requires } from "../support/capability.ts";
import { openAccess } from "../support/open-access.ts";
import { checkOutRelease } from "../support/released.ts";
import { until } from "../support/until.ts";

const MINUTES = 300_000;
const CALLERS = 8;
const SECRET = "first secret of the cluster";
const NEXT_SECRET = "second secret of the cluster";

interface Status {
  readonly role: string;
  readonly configuration: { readonly version?: number };
  readonly upgradeAwaits?: readonly string[];
}

async function statuses(cluster: ProcessCluster): Promise<readonly Status[]> {
  return await Promise.all(
    cluster.urls.map(async (url) => (await (await fetch(`${url}/v1/cluster`)).json()) as Status),
  );
}

it("an upgrade from 0.1.0 and a secret rotation count each increment once, and new behavior starts only once all nodes are upgraded", {
  timeout: MINUTES,
}, async (context) => {
  requires(context, "history");
  const release = checkOutRelease();
  const old = join(release, "bin/raftally.js");
  const isOld = new Set(["n1", "n2", "n3"]);
  let folder = "";
  const place = (name: string): string => join(folder, name);
  const cluster = await ProcessCluster.start({
    launch: (id, directory) => {
      if (folder === "") writeFileSync(join(directory, "secret"), SECRET);
      folder = directory;
      const env = { RAFTALLY_SECRET_FILE: place("secret") };
      return isOld.has(id)
        ? { program: old, env }
        : { env: { ...env, RAFTALLY_NEXT_SECRET_FILE: place("next") } };
    },
  });
  onTestFinished(() => cluster.stop());

  let isOver = false;
  let acknowledged = 0;
  // At first one that means nothing to the nodes, as for a proxy in front of them.
  let token = "of-a-proxy";
  const callers = Array.from({ length: CALLERS }, async (_, at) => {
    const client = cluster.client(at, { timeoutMs: 60_000, token: () => token });
    while (!isOver) {
      await client.increment("visits");
      acknowledged += 1;
    }
  });
  const replace = async (id: string, by: "old" | "new"): Promise<void> => {
    const before = acknowledged;
    expect(await cluster.terminate(id)).toBe(0);
    if (by === "old") isOld.add(id);
    else isOld.delete(id);
    await cluster.startNode(id);
    await until(() => acknowledged > before + 100, "it counts on");
  };

  // At 3, an add of 1 with the minimum 10 moves towards its bound. The first release refuses it.
  const towards = async (): Promise<string> => {
    await cluster.client().set("stock", 3);
    const asked = cluster.client().increment("stock", { min: 10 });
    return await asked.then(
      () => "done",
      (error: { readonly code?: string }) => String(error.code),
    );
  };

  await replace("n1", "new");
  await replace("n2", "new");
  await replace("n1", "old");
  await replace("n1", "new");
  const mixed = await statuses(cluster);
  expect(mixed.map(({ configuration }) => configuration.version)).toEqual([undefined, undefined, undefined]);
  expect(await towards()).toBe("LIMIT_REACHED");
  await replace("n3", "new");
  await until(
    async () =>
      (await statuses(cluster)).every(({ configuration }) => configuration.version === NEWEST_VERSION),
    "all are upgraded",
  );
  expect(await towards()).toBe("done");

  const operator = (secret: string): ReturnType<ProcessCluster["client"]> =>
    cluster.client(0, { token: operatorToken(secret) });
  const countsOn = async (): Promise<void> => {
    const before = acknowledged;
    await until(() => acknowledged > before + 500, "it counts on");
  };
  ({ token } = await operator(SECRET).createToken("callers", { count: ["visits"], read: ["visits"] }));
  await operator(SECRET).setAccess({});
  await expect(cluster.client().increment("visits")).rejects.toMatchObject({ code: "TOKEN_REQUIRED" });
  await countsOn();

  // An operator's token comes from a secret, so it tells which secrets a node accepts.
  const accepts = async (id: string, secret: string): Promise<boolean> => {
    const headers = { Authorization: `Bearer ${operatorToken(secret)}` };
    return (await fetch(`${cluster.node(id).url}/v1/tokens`, { headers })).status === 200;
  };
  const allAccept = async (secret: string, isWanted: boolean): Promise<void> => {
    const isSo = async (): Promise<boolean> => {
      const found = await Promise.all(cluster.nodes.map(({ id }) => accepts(id, secret)));
      return found.every((one) => one === isWanted);
    };
    await until(isSo, `all nodes ${isWanted ? "accept" : "refuse"} the ${secret}`);
    await countsOn();
  };
  writeFileSync(place("next"), NEXT_SECRET);
  await allAccept(NEXT_SECRET, true);
  writeFileSync(place("secret"), NEXT_SECRET);
  await cluster.terminate("n2");
  await cluster.startNode("n2");
  await countsOn();
  rmSync(place("next"));
  await allAccept(SECRET, false);
  await openAccess(cluster, operator(NEXT_SECRET));

  isOver = true;
  await Promise.all(callers);
  expect((await cluster.client().get("visits"))?.value).toBe(BigInt(acknowledged));
  expect(cluster.crashes).toEqual([]);

  // An older program says that it is too old, and changes nothing.
  await cluster.terminate("n1");
  const started = promisify(execFile)(process.execPath, [old, ...cluster.args("n1")]);
  await expect(started).rejects.toMatchObject({ stderr: expect.stringContaining("start the newer version") });
  await cluster.startNode("n1");
  expect((await cluster.clientOf("n1").get("visits"))?.value).toBe(BigInt(acknowledged));
});
