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

describe("POST /v1/operations", () => {
  it("applies a list of operations that another node forwards for a Redis client", async () => {
    const bench = makeBench();
    expect((await pass(bench, list({ kind: "add", key: "a", by: 5n }))).status).toBe(200);
    expect(bench.service.counter("a")?.value).toBe(5n);
  });

  it.each<[string, Operation]>([
    ["an add outside a list", { kind: "add", key: "a", by: 1n }],
    ["a session", { kind: "openSession" }],
    ["a period", list({ kind: "add", key: "a", by: 1n, per: "day nowhere" })],
    ["a set in a period", list({ kind: "set", key: "a", value: 1n, per: "day nowhere" })],
    ["a delete in a period", list({ kind: "delete", key: "a", per: "day utc" })],
    ["a once ID with a control character", list({ kind: "add", key: "a", by: 1n, once: "\n" })],
  ])("refuses an operation that no Redis command produces: %s", async (_, operation) => {
    await expectRefusal(await pass(makeBench(), operation), "INVALID_BODY");
  });

  it("refuses an invalid key, an expiry beyond the last date, and undecodable bytes", async () => {
    await expectRefusal(await pass(makeBench(), list({ kind: "read", key: "\n" })), "INVALID_KEY");
    const expiry = { afterMs: Number.MAX_SAFE_INTEGER };
    await expectRefusal(await pass(makeBench(), list({ kind: "expire", key: "a", expiry })), "INVALID_BODY");
    await expectRefusal(await passText(makeBench(), "AAAA"), "INVALID_BODY");
  });

  it("counts each change of a batch towards the limit of 10,000 operations", async () => {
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

  it("refuses more than 700 KB of watched keys", async () => {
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
