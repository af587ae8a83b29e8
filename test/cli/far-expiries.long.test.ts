/** Counters that expire after the year 9999, which a Redis TTL or a timestamp with an offset can cause. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { FORMATS } from "../../src/cli/shared/formats.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { raftally } from "./terminal.ts";

const LAST = "9999-12-31T23:59:59.999Z";
const NEAR = "2999-01-31T12:00:00.000Z";

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ flags: LONG_TIMEOUTS });
  const redis = new RedisConnection(cluster.node("n1").redisPort);
  expect(await redis.ask("SET", "c:longest", "1", "PX", "4000000000000000")).toBe("+OK\r\n");
  redis.socket.destroy();
  await cluster.client().set("c:offset", 2, { expires: "9999-12-31T23:59:59-05:00" });
  await cluster.client().set("c:near", 3, { expires: NEAR });
});

afterAll(() => cluster.stop());

async function run(...argv: readonly string[]): Promise<void> {
  const { exitCode, error } = await raftally([...argv, "--url", cluster.node("n1").url]);
  expect(exitCode, error).toBe(0);
}

async function expectCounters(prefix: string): Promise<void> {
  const client = cluster.client();
  expect(
    await Promise.all(["longest", "offset", "near"].map((key) => client.get(`${prefix}c:${key}`))),
  ).toMatchObject([
    { value: 1n, expiresAt: LAST },
    { value: 2n, expiresAt: LAST },
    { value: 3n, expiresAt: NEAR },
  ]);
}

it("a counter's expiry after the year 9999 is returned over HTTP as the last ms of 9999, and a write accepts that timestamp as an expiry", async () => {
  await expectCounters("");
  expect(await cluster.client().set("copy", 1, { expires: LAST })).toMatchObject({ expiresAt: LAST });
});

it.each(FORMATS)(
  "counters that expire after the year 9999 are exported as %s, and imported again, with the last ms of 9999 as their expiry",
  async (format) => {
    const file = join(cluster.directory, `new.${format}`);
    await run("export", file, "--prefix", "c:");
    expect(readFileSync(file, "utf8").split(LAST)).toHaveLength(3);
    await run("import", file, "--yes", "--key-prefix", `${format}:`);
    await expectCounters(`${format}:`);
  },
);

it.each(FORMATS)(
  "a %s export of release 0.3.0 or earlier with six-digit years in its expiries is imported with the last ms of 9999 instead",
  async (format) => {
    const file = join(cluster.directory, `old.${format}`);
    await run("export", file, "--prefix", "c:");
    const text = readFileSync(file, "utf8");
    writeFileSync(
      file,
      text.replace(LAST, "+128781-10-30T18:51:40.000Z").replace(LAST, "+010000-01-01T04:59:59.000Z"),
    );
    await run("import", file, "--yes", "--key-prefix", `old-${format}:`);
    await expectCounters(`old-${format}:`);
  },
);
