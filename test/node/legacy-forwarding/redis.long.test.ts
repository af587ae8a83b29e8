import { expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import { makeBench } from "../../api/kits/kit.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { COMMON_CASES, expectSameReplies, LARGE_TRANSACTION } from "../../redis/same-replies.ts";
import { serveMemory } from "../../redis/service.ts";

it("a follower that forwards Redis writes over HTTP gives the same replies as the leader, but BODYTOOLARGE for a huge transaction", async () => {
  const bench = makeBench();
  const api = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => api.close(0));
  const url = `http://127.0.0.1:${api.port}`;
  const service = new MemoryService();
  service.about = { apiUrl: url, configuration: { ...service.status().configuration, members: [] } };
  service.writeNow = async () => ({ kind: "redirect", leader: service.id, url });
  service.read = (...args) => bench.service.read(...args);
  const leader = await serveMemory({ service: bench.service });
  const follower = await serveMemory({ service, writeMs: 60_000 });
  onTestFinished(() => leader.close(0));
  onTestFinished(() => follower.close(0));
  await expectSameReplies(leader.port, follower.port, COMMON_CASES);
  await expect(expectSameReplies(leader.port, follower.port, [LARGE_TRANSACTION])).rejects.toThrow(
    "-BODYTOOLARGE",
  );
}, 120_000);
