/** Operations that other nodes forward for their Redis clients. */

import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type Operation, packOperation } from "../../../src/state-machine/index.ts";
import { add, anyList, saidOnce } from "../../state-machine/generators/commands.ts";
import { type Bench, expectRefusal, makeBench, post } from "../kits/kit.ts";

const passText = (bench: Bench, operation: string): Promise<Response> =>
  post(bench, "/v1/operations", { body: JSON.stringify({ operation }) });
const pass = (bench: Bench, operation: Operation): Promise<Response> =>
  passText(bench, Buffer.from(packOperation(operation)).toString("base64"));
const list = (...operations: (Operation & { readonly kind: "list" })["operations"]): Operation => ({
  kind: "list",
  operations,
});

describe("POST /v1/operations, by which nodes forward Redis commands,", () => {
  it("applies a list of operations that another node forwards for a Redis client", async () => {
    const bench = makeBench();
    expect((await pass(bench, list({ kind: "add", key: "a", by: 5n }))).status).toBe(200);
    expect(bench.service.counter("a")?.value).toBe(5n);
  });

  it.each<[string, Operation]>([
    ["an increment that is not wrapped in a command list", { kind: "add", key: "a", by: 1n }],
    ["opening a client session", { kind: "openSession" }],
    ["an increment of a per-day counter", list({ kind: "add", key: "a", by: 1n, per: "day nowhere" })],
    ["setting a per-day counter", list({ kind: "set", key: "a", value: 1n, per: "day nowhere" })],
    ["deleting a per-day counter", list({ kind: "delete", key: "a", per: "day utc" })],
    ["a deduplication ID with a control character", list({ kind: "add", key: "a", by: 1n, once: "\n" })],
  ])("refuses an operation that no Redis command produces: %s", async (_, operation) => {
    await expectRefusal(await pass(makeBench(), operation), "INVALID_BODY");
  });

  it("refuses an invalid key, an expiry beyond the last date, and undecodable bytes", async () => {
    await expectRefusal(await pass(makeBench(), list({ kind: "read", key: "\n" })), "INVALID_KEY");
    const expiry = { afterMs: Number.MAX_SAFE_INTEGER };
    await expectRefusal(await pass(makeBench(), list({ kind: "expire", key: "a", expiry })), "INVALID_BODY");
    await expectRefusal(await passText(makeBench(), "AAAA"), "INVALID_BODY");
  });

  it("refuses a list whose nested batches total more than 10,000 changes, and applies one with exactly 10,000", async () => {
    const bench = makeBench();
    const thousand = saidOnce(Array.from({ length: 1_000 }, () => add("a")));
    const batches = (count: number): Operation => list(...Array.from({ length: count }, () => thousand));
    for (const count of [11, 750])
      await expectRefusal(await pass(bench, batches(count)), "INVALID_BODY", /at most 10000 operations/);
    expect(bench.service.index).toBe(0);
    expect((await pass(bench, batches(10))).status).toBe(200);
    expect(bench.service.counter("a")?.value).toBe(10_000n);
  });

  it("refuses a MessagePack map or extension without decoding it", async () => {
    // A map whose key is an integer of 780,000 bytes. Converting it to text takes seconds.
    const head = Buffer.from([0x81, 0xc9, 0, 0x0b, 0xe6, 0xe0, 0x42]);
    const bytes = Buffer.concat([head, Buffer.alloc(780_000, 0x55), Buffer.from([1])]);
    await expectRefusal(await passText(makeBench(), bytes.toString("base64")), "INVALID_BODY", /not plain/);
  });

  it("refuses a transaction whose WATCH keys exceed 700 KB", async () => {
    const watched = Array.from({ length: 50_000 }, () => ({ key: "a", revision: 0 }));
    const response = await pass(makeBench(), { kind: "list", operations: [add("a")], watched });
    await expectRefusal(response, "INVALID_BODY", /at most 700 KB of keys/);
  });

  it("never responds with 5xx to a random list of operations", async () => {
    const bench = makeBench();
    await fc.assert(
      fc.asyncProperty(anyList, async (operation) => {
        expect((await pass(bench, operation)).status).toBeLessThan(500);
      }),
    );
  });
});
