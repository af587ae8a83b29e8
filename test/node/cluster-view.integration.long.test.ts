import { expect, it, onTestFinished } from "vitest";
import type { ClusterView } from "../../src/node/service/index.ts";
import { InProcessCluster, PATIENT_MS } from "./machines.ts";

it("notifies cluster view subscribers of a changed setting before the write's response, and not of increments", {
  timeout: PATIENT_MS,
}, async () => {
  const cluster = await InProcessCluster.formed(undefined, 1);
  onTestFinished(() => cluster.end());
  const { service } = await cluster.leader();
  await cluster.write({ kind: "setting", name: "first", value: "1" });
  const before = service.cluster.view;
  const published: ClusterView[] = [];
  service.cluster.subscribe((view) => published.push(view));

  for (let writes = 0; writes < 5; writes++) await cluster.write({ kind: "add", key: "a", by: 1n });
  expect(published).toEqual([]);

  await service.write({ operation: { kind: "setting", name: "second", value: "2" } });
  expect(published).toEqual([{ ...before, settingsChanged: before.settingsChanged + 1 }]);
});
