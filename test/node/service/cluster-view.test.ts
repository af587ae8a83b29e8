import { expect, it, onTestFinished, vi } from "vitest";
import { type ClusterView, ClusterWatch, nodeId } from "../../../src/node/service/index.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";

const N2 = { id: nodeId("n2"), url: "http://127.0.0.1:4001" };
const VIEW = new MemoryService().cluster.view;

function watched(): { cluster: ClusterWatch; change: (changes: Partial<ClusterView>) => void } {
  let view = VIEW;
  const cluster = new ClusterWatch(() => view);
  cluster.publish();
  const change = (changes: Partial<ClusterView>): void => {
    view = { ...view, ...changes };
    cluster.publish();
  };
  return { cluster, change };
}

it.each<[string, Partial<ClusterView>]>([
  ["the node's state", { state: "joining" }],
  ["the API URL", { apiUrl: N2.url }],
  ["the node's role", { isLeader: false }],
  ["the leader (from known to unknown)", { leader: undefined }],
  ["the leader's ID", { leader: { id: nodeId("n1"), url: N2.url } }],
  ["the voters", { configuration: { ...VIEW.configuration, voters: [N2.id] } }],
  ["the cluster version", { clusterVersion: 1 }],
  ["the leader's version", { leaderVersion: 3 }],
  ["the members that an upgrade waits for", { upgradeAwaits: [] }],
  ["the settings", { settingsChanged: 9 }],
])("notifies cluster view subscribers only once if a change of %s is reported twice", (_, changes) => {
  const { cluster, change } = watched();
  const listener = vi.fn();
  cluster.subscribe(listener);
  change(changes);
  change(changes);
  expect(listener.mock.calls).toEqual([[{ ...VIEW, ...changes }]]);
});

it("does not notify a subscriber if the new cluster view equals the previous one, or after it has unsubscribed", () => {
  const { cluster, change } = watched();
  change({ leader: N2, upgradeAwaits: [N2.id] });
  const listener = vi.fn();
  const unsubscribe = cluster.subscribe(listener);
  change({ leader: { ...N2 }, upgradeAwaits: [N2.id] });
  unsubscribe();
  change({ leader: undefined });
  expect(listener).not.toHaveBeenCalled();
});

it("waiting for a condition on the cluster view returns the first view that satisfies it, or the latest view at the timeout", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { cluster, change } = watched();
  const met = cluster.until(({ settingsChanged }) => settingsChanged === 2, 1_000);
  const unmet = cluster.until(() => false, 1_000);
  for (const settingsChanged of [1, 2, 3]) change({ settingsChanged });
  expect([(await met).settingsChanged, vi.getTimerCount()]).toEqual([2, 1]);
  vi.advanceTimersByTime(1_000);
  expect((await unmet).settingsChanged).toBe(3);
});
