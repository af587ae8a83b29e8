import { beforeEach, describe, expect, it } from "vitest";
import {
  applyPayload,
  type Command,
  commandProblem,
  decodePayload,
  encodePayload,
  type IdempotencyToken,
  type Operation,
  type Outcome,
  outcomeOf,
  withTenant,
} from "../../../../src/state-machine/index.ts";
import { sessionRowHash } from "../../../../src/state-machine/storage/working-set/session-rows.ts";
import { add, command, keyed, OPEN, place, seen, ticketAt, WIDE } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

let table: MemoryTable;

beforeEach(() => {
  table = new MemoryTable();
});

/** Encodes, decodes and applies one command of the tenant. */
function send(tenant: string | undefined, operation: Operation, token?: IdempotencyToken): Outcome {
  const items = [{ kind: "command", command: withTenant(command(operation, token), tenant) }] as const;
  const payload = decodePayload(encodePayload({ format: 3, elapsed: 0, items }));
  return outcomeOf(applyPayload(table, payload, WIDE), ticketAt(0));
}

describe("an idempotency key, which is private to a tenant (a group of API clients)", () => {
  it("counts once for each of two tenants and a client without a tenant that all send it, and replays each sender's own outcome", () => {
    for (const replayed of [false, true]) {
      for (const [at, tenant] of ["acme", "globex", undefined].entries()) {
        const results = [{ value: BigInt(at + 1) }];
        expect(send(tenant, add("a"), keyed("order-17"))).toMatchObject({ replayed, results });
      }
    }
    expect(table.totals()).toMatchObject({ rememberedKeys: 3, digest: table.digestOfRows() });
  });

  it("that is reused for a different request is refused within the same tenant, but accepted from another tenant", () => {
    send("acme", add("a"), keyed("k"));
    expect(send("globex", add("b"), keyed("k"))).toMatchObject({ kind: "done", replayed: false });
    expect(send("acme", add("b"), keyed("k"))).toMatchObject({ code: "IDEMPOTENCY_KEY_REUSED" });
  });

  it("that is crafted from another tenant's name and key is executed as a new request, and does not replay that tenant's outcome", () => {
    send("acme", add("a"), keyed("k"));
    expect(send("acm", add("a"), keyed("ek"))).toMatchObject({ replayed: false });
    const separators = ["", ...Array.from({ length: 128 }, (_, code) => String.fromCharCode(code))];
    const admitted = separators
      .map((separator) => keyed(`acme${separator}k`))
      .filter((key) => commandProblem(command(add("a"), key)) === undefined);
    expect(admitted.length).toBeGreaterThan(95);
    for (const key of admitted) expect(send(undefined, add("a"), key)).toMatchObject({ replayed: false });
  });

  it("opens a separate session for each tenant that sends the same key", () => {
    expect(send("acme", OPEN, keyed("k"))).toMatchObject({ session: 1 });
    expect(send("globex", OPEN, keyed("k"))).toMatchObject({ session: 2 });
    expect(send("acme", OPEN, keyed("k"))).toMatchObject({ session: 1, replayed: true });
    expect(send("globex", add("a"), place(2, 1))).toMatchObject({ kind: "done" });
  });
});

describe("a client session (which deduplicates retries by sequence number)", () => {
  it.each([
    ["one tenant opened it and another tenant uses it", "acme", "globex"],
    ["a tenant opened it and a client without a tenant uses it", "acme", undefined],
    ["a client without a tenant opened it and a tenant uses it", undefined, "acme"],
  ])("is refused with SESSION_EXPIRED if %s", (_, owner, other) => {
    send(owner, OPEN);
    const first = send(owner, add("a"), place(1, 1));
    const before = seen(table);
    const missing = send(other, add("a"), place(99, 1));
    expect(missing).toMatchObject({ code: "SESSION_EXPIRED" });
    expect(send(other, add("a"), place(1, 1))).toEqual(missing);
    expect(send(other, add("a"), place(1, 50, 50))).toEqual(missing);
    expect(seen(table)).toEqual(before);
    expect(send(owner, add("a"), place(1, 1))).toEqual({ ...first, replayed: true });
  });

  it("has a different row hash in the state digest if only its tenant differs", () => {
    const row = { id: 1, usedAt: 0, firstUnanswered: 0, outcomes: new Map() };
    const rows = [row, { ...row, tenant: "acme" }, { ...row, tenant: "globex" }];
    expect(new Set(rows.map(sessionRowHash)).size).toBe(3);
  });
});

describe("a command", () => {
  it("carries its tenant only if it has an idempotency key or opens a session", () => {
    const commands: readonly Command[] = [command(add("a")), command(add("a"), keyed("k")), command(OPEN)];
    expect(commands.map((one) => withTenant(one, "acme").tenant)).toEqual([undefined, "acme", "acme"]);
  });

  it.each([
    ["is empty", ""],
    ["contains a line feed", "a\nb"],
    ["is not ASCII", "é"],
    ["has 65 characters", "a".repeat(65)],
  ])("is rejected if its tenant name %s", (_, tenant) => {
    expect(commandProblem({ operation: OPEN, tenant })).toBeMessage("invalid tenant");
  });
});
