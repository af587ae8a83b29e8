/** The series that a node really gives, for whatever is made of them. */

import { nodeId } from "../../../src/raft/index.ts";
import { type Family, parseExposition } from "../../api/kits/exposition.ts";
import { get, makeBench, post } from "../../api/kits/kit.ts";

/** What a leader of three gives, with everything that is there only now and then. */
export async function realOutput(): Promise<string> {
  const bench = makeBench({ exportCounters: true });
  const peer = { api: "http://127.0.0.1:4001", peer: "127.0.0.1:4101", reachable: true, roundTripMs: 1 };
  bench.service.about = {
    peers: [{ ...peer, id: nodeId("n2"), duplicateAt: undefined, match: 1, state: "replicate" }],
  };
  await post(bench, "/v1/counters/hits/increment");
  return await (await get(bench, "/metrics")).text();
}

export async function realFamilies(): Promise<ReadonlyMap<string, Family>> {
  return parseExposition(await realOutput());
}

/** All names that an expression may use. */
export async function seriesNames(): Promise<ReadonlySet<string>> {
  const known = new Set(["up"]);
  for (const { name, type } of (await realFamilies()).values()) {
    known.add(name);
    if (type === "histogram") for (const end of ["bucket", "sum", "count"]) known.add(`${name}_${end}`);
  }
  return known;
}

export function namesIn(expression: string): readonly string[] {
  return expression.match(/\b(?:up|(?:raftally|nodejs|process)_\w+)\b(?!")/g) ?? [];
}
