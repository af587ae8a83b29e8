import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { INCREMENT, RawConnection } from "../api/kits/kit.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";

it.each(["1", "2"])(
  "a leader with %s HTTP threads serves a busy connection for at least 250 ms after SIGTERM",
  async (threads) => {
    const flags = [...LONG_TIMEOUTS, "--writes", "forward", "--http-threads", threads];
    const cluster = await ProcessCluster.start({ flags });
    onTestFinished(() => cluster.stop());
    const { id, url } = cluster.node(await cluster.leader());
    const connection = new RawConnection(Number(new URL(url).port));
    const write = () =>
      connection.send(`POST ${INCREMENT} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n`).answer();
    const statuses = [(await write()).status];
    const beganMs = performance.now();
    statuses.push((await write()).status);
    const exitCode = cluster.terminate(id);
    await expect(async () => {
      for (;;) statuses.push((await write()).status);
    }).rejects.toThrow();
    expect(performance.now() - beganMs).toBeGreaterThanOrEqual(250);
    expect(await exitCode).toBe(0);
    expect(new Set(statuses)).toEqual(new Set([200]));
    expect((await cluster.client().get("hits"))?.value).toBe(BigInt(statuses.length));
  },
);
