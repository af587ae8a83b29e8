/** The same scripts run in the engine and in Redis, and every reply has the same bytes. */

import { createHash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { Prng } from "../../src/base/index.ts";
import { decodeJob, encodeJob, type ScriptResponse } from "../../src/redis/scripting/job.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { CAPABILITIES, requires } from "../support/capability.ts";
import { randomScript, VALUES } from "./random-scripts.ts";
import { startRedis } from "./redis-server.ts";

const directory = mkdtempSync(join(tmpdir(), "raftally-"));
let redis: Awaited<ReturnType<typeof startRedis>>;

beforeAll(async () => {
  if (CAPABILITIES["redis-server"].probe() === "present") redis = await startRedis(directory);
});

beforeEach((context) => requires(context, "redis-server"));

afterAll(() => {
  redis?.stop();
  rmSync(directory, { recursive: true, force: true });
});

async function expectSameReplies(scripts: readonly string[], protocol: 2 | 3): Promise<void> {
  const service = new MemoryService();
  service.time = Date.now();
  const client = new RedisConnection(redis.port);
  onTestFinished(() => void client.socket.destroy());
  await client.ask("HELLO", `${protocol}`);
  await client.ask("FLUSHALL");
  const [keys, args] = [
    ["a", "b"],
    ["12", "x y"],
  ] as const;
  for (const source of scripts) {
    const sha = createHash("sha1").update(source).digest("hex");
    const request = encodeJob({
      sources: { [sha]: source },
      calls: [{ sha, keys, args }],
      protocol,
      database: 0,
    });
    const result = await service.runScripts({ keys, request, seed: 1, caller: "", isReadOnly: false });
    const ours = result.kind === "ran" ? decodeJob<ScriptResponse>(result.response).replies[0] : result;
    expect.soft(ours, source).toBe(await client.ask("EVAL", source, "2", ...keys, ...args));
  }
}

it.each([2, 3] as const)(
  "scripts that return each kind of Lua value, or fail, get the same reply bytes as in Redis, in RESP%i",
  async (protocol) => {
    const values = VALUES.flatMap((value) => [`return ${value}`, `redis.setresp(3)\nreturn {${value}}`]);
    await expectSameReplies(
      [...values, "", "return (", "x = 1", "redis.call()", "redis.call = 1", "return 1 -- end"],
      protocol,
    );
  },
);

/** Around the limits of 32 and 64 bits. */
const NUMBERS =
  `0 -0.5 200 -3 2^31-1 2^31 -2^31-1 2^32-1 2^32+5 1700000000123.5 -1700000000123 2^53-1 -2^53 2^63-1024 -2^63 '4294967297'`.split(
    " ",
  );
/** C leaves the conversion of these numbers to an integer undefined, and the engine follows x86-64. */
const OVERFLOWING = process.arch === "x64" ? "2^63 2^64-2048 2^64 1e30 -1e30 1/0 -1/0 0/0".split(" ") : [];

/** A script that returns the results of a call, with all digits of the numbers among them. */
function exactly(call: string): string {
  return `local t = {${call}}
    for i, v in ipairs(t) do t[i] = type(v) == 'number' and string.format('%.17g', v) or v end return t`;
}

it("Lua's struct.pack and struct.unpack give the same results as in Redis for integers of every size", async () => {
  const sized = Array.from({ length: 33 }, (_, size) => [`i${size}`, `I${size}`]).flat();
  const numbers = [...NUMBERS, ...OVERFLOWING];
  const scripts = [..."bBhHiIlLT", ...sized].flatMap((option) =>
    ["<", ">", "!4 x"].flatMap((start) => {
      const layout = `'${start}${option.repeat(numbers.length)}'`;
      const packed = `struct.pack(${layout}, ${numbers})`;
      const bytes = String.raw`('\1\254\128\127\0\255\3'):rep(200)`;
      return [
        `${packed}, struct.size(${layout})`,
        `struct.unpack(${layout}, ${packed})`,
        `struct.unpack(${layout}, ${bytes}, 3)`,
      ];
    }),
  );
  await expectSameReplies(scripts.map(exactly), 2);
});

it("Lua's struct.pack and struct.unpack give the same results and errors as in Redis for mixed 64-bit layouts and invalid formats", async () => {
  const calls = `
    struct.pack('!b l s L c2 >T c0 x f !2 b d i8', 1, -2^40, 'ab', 2^41, 'cde', 2^42, 12, 0.5, 2, 0.1, -2^43)
    struct.unpack('!b l s >Lc0 x f Bc0 d c2 i8', struct.pack('!b l s >Lc0 x f B d c2 i8', 1, -2^40, 'ab', 3, 'cde', 0.5, 0, 0.1, 'fg', -2^43))
    struct.unpack('Lc0', struct.pack('Lc0', 2^32 + 1, 'a'))
    struct.unpack('l', 'four')
    struct.unpack('l', '12345678', 0)
    struct.pack('l', 'x')
    struct.pack('bl', 1)
    struct.pack('l4', 1)
    struct.pack('i33', 1)
    struct.size('ls')`;
  await expectSameReplies(calls.trim().split("\n").map(exactly), 2);
});

it("Lua's string.format, tonumber and cmsgpack.pack give the same results as in Redis for integers beyond 32 bits", async () => {
  const formats = "%d %i %u %o %x %X %+d %+u %25d %-25x %025d %#o %#X %#025x %.22d %025.22o %.0d %#.3x".split(
    " ",
  );
  const digits =
    "ffffffffff 0x1FFFFFFFF -1 -0 +7777777777777 0x zzzzzzzzzzzz 10000000000000000 -ffffffffffffffff".split(
      " ",
    );
  const calls = [...NUMBERS, ...OVERFLOWING].flatMap((n) => [
    `string.format('${formats.join("|")}|% d', ${formats.map(() => n)}, ${n})`,
    `cmsgpack.pack(${n}, {1, {a = ${n}}, 'x'}, nil, {[1e19] = true})`,
  ]);
  const parsed = digits.flatMap((text) => [2, 8, 16, 36].map((base) => `tonumber(' ${text} ', ${base})`));
  const nested = `cmsgpack.pack(1e30, ${"{".repeat(18)}1e30${"}".repeat(18)}, {${Array(20).fill("1e19")}})`;
  await expectSameReplies([...calls, ...parsed, nested].map(exactly), 2);
});

it.each([1, 2])("300 random Lua scripts get the same reply bytes as in Redis, with seed %i", async (seed) => {
  const prng = new Prng(seed);
  await expectSameReplies(
    Array.from({ length: 300 }, () => randomScript(prng)),
    seed % 2 === 0 ? 2 : 3,
  );
});
