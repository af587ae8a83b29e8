/** A cluster begins to require tokens and rotates its secret, while the same clients keep writing. */

import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { openAccess } from "../support/open-access.ts";
import { until } from "../support/until.ts";

const CALLERS = 8;
const SECRET = "first secret of the cluster";
const NEXT_SECRET = "second secret of the cluster";

it("each increment counts once while a cluster begins to require tokens and rotates its secret", async () => {
  let folder = "";
  const place = (name: string): string => join(folder, name);
  const cluster = await ProcessCluster.start({
    launch: (_id, directory) => {
      if (folder === "") writeFileSync(join(directory, "secret"), SECRET);
      folder = directory;
      return { env: { RAFTALLY_SECRET_FILE: place("secret"), RAFTALLY_NEXT_SECRET_FILE: place("next") } };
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

  const operator = (secret: string): ReturnType<ProcessCluster["client"]> =>
    cluster.client(0, { token: operatorToken(secret) });
  const countsOn = async (): Promise<void> => {
    const before = acknowledged;
    await until(() => acknowledged > before + 500, "it counts on");
  };
  await countsOn();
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
});
