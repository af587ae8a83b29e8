/** `raftally doctor` against real nodes whose tokens were created 35 days ago. */

import { describe, expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { DAY_MS } from "../../src/base/index.ts";
import type { Finding } from "../../src/client/doctor/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { run } from "./processes.ts";

const SECRET = "a-secret-for-the-test-of-token-expiry";
const OPERATOR = operatorToken(SECRET);
const IN_THE_PAST = `--import=data:text/javascript,const{now}=Date;Date.now=()=>now()-${35 * DAY_MS}`;
const LIFETIMES = { short: "29d", expired: "30d", soon: "49d", later: "50d" } as const;

async function startAged(size: number) {
  let firstStart = { node: [IN_THE_PAST], flags: size === 1 ? ["--new-cluster"] : [] };
  const env = { RAFTALLY_SECRET: SECRET };
  const cluster = await ProcessCluster.start({ size, launch: () => ({ ...firstStart, env }) });
  onTestFinished(() => cluster.stop());
  const client = cluster.client(0, { token: OPERATOR });
  for (const [name, expires] of Object.entries(LIFETIMES))
    await client.createToken(name, { read: [""] }, { expires });
  const { token: reader } = await client.createToken("permanent", { read: [""] });
  await cluster.kill(...cluster.nodes.map(({ id }) => id));
  firstStart = { node: [], flags: [] };
  await cluster.startAll();
  return { cluster, client, reader };
}

/** Returns the findings about tokens, and checks that the other findings alone decide the exit code. */
async function findNotes({ urls }: ProcessCluster, token: string) {
  const { out, exitCode } = await run(["doctor", "--json", "--url", urls.join(), "--token", token]);
  const { findings } = JSON.parse(out) as { findings: Finding[] };
  const notes = findings.filter(({ code }) => code === "token-expires");
  expect(exitCode).toBe(findings.some((each) => !notes.includes(each) && each.severity !== "note") ? 1 : 0);
  return notes.map(({ severity, about, what }) => `${severity}, ${about}, ${/\d+ d/.exec(what)}`).sort();
}

const NAMED = ["note, expired, 5 d", "note, soon, 13 d"];

describe("raftally doctor, with tokens that expire", { timeout: 180_000 }, () => {
  it("names them for an operator, and notes the earliest expiry for others, until they are revoked", async () => {
    const { cluster, client, reader } = await startAged(1);
    await client.setAccess({});
    expect(await findNotes(cluster, OPERATOR)).toEqual(NAMED);
    expect(await findNotes(cluster, reader)).toEqual(["note, the cluster, 5 d"]);
    await client.revokeToken("expired");
    expect(await findNotes(cluster, reader)).toEqual(["note, the cluster, 13 d"]);
    await client.revokeToken("soon");
    for (const token of [OPERATOR, reader]) expect(await findNotes(cluster, token)).toEqual([]);
  });

  it("has one note for all nodes, even without a leader", async () => {
    const { cluster, reader } = await startAged(2);
    expect(await findNotes(cluster, reader)).toEqual(["note, the cluster, 5 d"]);
    await cluster.kill(await cluster.leader());
    expect(await findNotes(cluster, OPERATOR)).toEqual(["note, the cluster, 5 d"]);
  });
});
