import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { checkBackupSpace } from "../../src/backup/schedule/space.ts";
import { MetricsText } from "../../src/base/index.ts";
import { fetchMetrics } from "../../src/client/doctor/poll.ts";
import { NodeClient } from "../../src/client/index.ts";
import { startTestNode, type TestNode } from "../../src/testing/index.ts";

describe("the reader of /metrics", () => {
  const metrics = new MetricsText(
    [
      "# HELP used 1",
      "all_used 2",
      "used_bytes 3",
      "used 5e8",
      'keys{a="",b="x} \\",c="} 4',
      'keys{a="y"} 0.5',
    ].join("\n"),
  );

  it("finds a value by its whole name, and returns NaN for an absent metric", () => {
    expect([metrics.value("used"), metrics.value("bytes")]).toEqual([5e8, Number.NaN]);
  });

  it("returns each sample with its labels, even if a label contains a brace, a space or a quote", () => {
    expect(metrics.samples("keys")).toEqual([
      { labels: { a: "", b: 'x} \\",c=' }, value: 4 },
      { labels: { a: "y" }, value: 0.5 },
    ]);
  });
});

// A mistyped name looks like a metric that an older node lacks, so it would silently turn a check off.
describe("a real node", () => {
  let node: TestNode;
  beforeAll(async () => {
    node = await startTestNode();
  });
  afterAll(() => node.stop());

  it.for<[string, (client: NodeClient, signal: AbortSignal) => Promise<unknown>]>([
    ["the doctor", (client) => fetchMetrics(client, 60_000)],
    // No folder, so that the result does not depend on this machine's free space.
    ["the disk check of a backup", (client, signal) => checkBackupSpace(client, "", signal)],
  ])("declares every metric that %s reads", async ([, read], { signal }) => {
    const samples = vi.spyOn(MetricsText.prototype, "samples");
    onTestFinished(() => samples.mockRestore());
    const client = new NodeClient(node.url, { token: node.token });
    await read(client, signal);
    const names = samples.mock.calls.map(([name]) => name);
    const text = await client.metrics();
    expect(names).not.toEqual([]);
    expect(names.filter((name) => !text.includes(`# TYPE ${name} `))).toEqual([]);
  });
});
