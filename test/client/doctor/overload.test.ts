import { describe, expect, it } from "vitest";
import { Metrics } from "../../../src/api/index.ts";
import { judgeCluster } from "../../../src/client/doctor/cluster.ts";
import { type Poller, pollNodes, type StatusResult } from "../../../src/client/doctor/index.ts";
import { NodeClient } from "../../../src/client/index.ts";
import { Shedding } from "../../../src/node/connections/index.ts";
import { makeBench } from "../../api/kits/kit.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { shedCallers } from "../../support/shedding.ts";

async function examine({ overload }: Shedding) {
  const overloads = [new Shedding(() => true).overload, overload];
  const { api } = makeBench({ metrics: new Metrics(new MemoryService(), { overloads }) });
  const client = new NodeClient("http://n1", { fetch: async (input, init) => api.request(input, init) });
  const poller: Poller = {
    timeoutMs: 60_000,
    connect: () => client,
    describeFailure: ({ message }) => expect.fail(message),
    readSnapshot: async () => undefined,
  };
  const first = { url: "http://n1", ...(await client.status()) } as unknown as StatusResult;
  return judgeCluster(await pollNodes([first], poller), []).filter(({ code }) => code === "overloaded");
}

describe("raftally doctor", () => {
  it("warns of an overload only while the node's metrics show that it sheds requests", async () => {
    const findings = await Promise.all([shedCallers([]), new Shedding(() => true)].map(examine));
    expect(findings).toMatchObject([[{ severity: "warning", about: "n1" }], []]);
  });
});
