import { expect, it, onTestFinished, vi } from "vitest";
import { followOtherMembers } from "../../../src/api/streams/member-feeds.ts";
import { ClusterWatch, type MemberUpdate, nodeId } from "../../../src/node/service/index.ts";
import { MemoryService } from "../kits/memory-service.ts";

it("a node follows other members' event streams once access is allowed, resumes a broken one from its last ID, and closes a removed member's", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { view } = new MemoryService().cluster;
  let ids = ["n1", "n2"];
  let isAllowed = false;
  const cluster = new ClusterWatch(() => {
    const members = ids.map((id) => ({ id: nodeId(id), incarnation: "", peer: "", api: "" }));
    return { ...view, configuration: { ...view.configuration, members } };
  });
  const open = new Map<string, { lastId: string | undefined; send: (update: MemberUpdate) => void }>();
  const received: string[] = [];
  const stop = followOtherMembers(
    {
      id: nodeId("n1"),
      cluster,
      followMember: (id, { lastId }, send) => {
        open.set(id, { lastId, send });
        return () => open.delete(id);
      },
    },
    { snapshotsMs: undefined, isAllowed: () => isAllowed },
    ({ kind }) => received.push(kind),
  );
  const sync = (): readonly string[] => {
    cluster.publish();
    vi.advanceTimersToNextTimer();
    return [...open].map(([id, { lastId = "start" }]) => `${id} ${lastId}`);
  };
  expect(sync()).toEqual([]);
  isAllowed = true;
  expect(sync()).toEqual(["n2 start"]);
  open.get("n2")?.send({ kind: "resync", id: "run-7", reason: "" });
  open.get("n2")?.send({ kind: "failed", code: "MEMBER_UNREACHABLE", detail: "", retryAfterMs: undefined });
  expect(sync()).toEqual(["n2 run-7"]);
  expect(received).toEqual(["resync"]);
  ids = ["n1", "n3"];
  expect(sync()).toEqual(["n3 start"]);
  stop();
  expect(open.size).toBe(0);
  expect(vi.getTimerCount()).toBe(0);
});
