import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import type * as Client from "../../src/client/index.ts";
import { requires } from "../support/capability.ts";
import { checkOutRelease, LATEST_RELEASE } from "../support/released.ts";
import { runBursts, startClient, UNSHARED } from "./new-client.ts";

it.for(Object.keys(UNSHARED))(
  "a client has the concurrency of the latest release after the first responses of %s",
  async (name, context) => {
    requires(context, "history");
    const released: typeof Client = await import(
      join(checkOutRelease(LATEST_RELEASE.commit), "src/client/index.ts")
    );
    vi.useFakeTimers({ toFake: ["performance", "setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const [, before] = await runBursts(startClient(UNSHARED[name], released.RaftallyClient));
    const [, now] = await runBursts(startClient(UNSHARED[name]));
    expect([now, before?.open]).toEqual([before, 200]);
  },
);

it("no call of a new client waits for another in a runtime that isolates requests", () => {
  // The client detects the runtime when it is loaded, so it needs a process of its own.
  const program = `
    globalThis.WebSocketPair = {};
    const { RaftallyClient } = await import("../../src/client/index.ts");
    const { StubNodes } = await import("./stub-nodes.ts");
    const nodes = new StubNodes();
    nodes.latencyMs = () => 20;
    const client = new RaftallyClient({ urls: ["http://a"], fetch: nodes.fetch });
    await Promise.all(Array.from({ length: 200 }, () => client.increment("k")));
    console.log(nodes.openMax);`;
  const options = { cwd: import.meta.dirname, encoding: "utf8" } as const;
  expect(execFileSync(process.execPath, ["--input-type=module", "-e", program], options).trim()).toBe("200");
});
