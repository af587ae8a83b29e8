import * as fc from "fast-check";
import { Packr } from "msgpackr";
import { describe, expect, it } from "vitest";
import { INT64_MAX, INT64_MIN, NEWEST_FORMATS } from "../../../../src/base/index.ts";
import {
  decodePayload,
  encodePayload,
  type Item,
  MalformedBytes,
  type Payload,
} from "../../../../src/state-machine/index.ts";
import { anyText } from "../../../support/any-text.ts";
import { cases, IS_QUICK } from "../../../support/cases.ts";
import { anyHistoryOfAnyFormat } from "../../generators/billing-commands.ts";
import {
  add,
  batch,
  decodeValid,
  item,
  keyed,
  OPEN,
  place,
  remove,
  saidOnce,
  set,
} from "../../generators/commands.ts";

const packr = new Packr({ useRecords: false });

/** As another program would write it. */
function raw(value: unknown): Uint8Array {
  return new Uint8Array(packr.pack(value));
}

/** The places in the only item, a batch that says equal changes once. */
function decodeRaw(bytes: Uint8Array): Uint8Array {
  const [, , [[, [, , order]]]] = packr.unpack(bytes) as [
    number,
    number,
    [[number, [number, unknown, Uint8Array]]],
  ];
  return order;
}

function roundTrip(payload: Payload): Payload {
  return decodeValid(encodePayload(payload));
}

const text = anyText({ minLength: 1, maxLength: 200, size: "max" });

describe("the codec of log entry payloads", () => {
  it("round-trips random payloads of every format", async () => {
    await fc.assert(
      fc.property(anyHistoryOfAnyFormat, (history) => {
        for (const payload of history) expect(roundTrip(payload)).toEqual(payload);
      }),
      { numRuns: cases(300) },
    );
  });

  it.each([
    0n,
    1n,
    -1n,
    127n,
    128n,
    -33n,
    2n ** 31n,
    2n ** 32n,
    -(2n ** 32n) - 1n,
    BigInt(Number.MAX_SAFE_INTEGER),
    BigInt(Number.MAX_SAFE_INTEGER) + 1n,
    BigInt(Number.MAX_SAFE_INTEGER) + 2n,
    BigInt(Number.MIN_SAFE_INTEGER),
    BigInt(Number.MIN_SAFE_INTEGER) - 1n,
    INT64_MAX - 1n,
    INT64_MAX,
    INT64_MIN + 1n,
    INT64_MIN,
  ])("round-trips the integer %s exactly, as a bigint", (value) => {
    const items = [item(set("a", value)), item(add("a", value, { min: value, max: value }))];
    expect(roundTrip({ elapsed: 0, items }).items).toStrictEqual(items);
  });

  it("keeps every 64-bit integer exact", async () => {
    await fc.assert(
      fc.property(fc.bigInt({ min: INT64_MIN, max: INT64_MAX }), (value) => {
        const items = [item(set("a", value))];
        expect(roundTrip({ elapsed: 0, items }).items).toStrictEqual(items);
      }),
    );
  });

  it("round-trips any string, even with a leading byte order mark", async () => {
    await fc.assert(
      fc.property(text, text, text, fc.boolean(), (key, once, idempotencyKey, marked) => {
        const mark = marked ? "\u{feff}" : "";
        const items: Item[] = [
          { kind: "run", key: mark + key, by: 1n, count: 1 },
          item(add(mark + key, 1n, { once: mark + once }), keyed(mark + idempotencyKey)),
          item(batch(remove(mark + key), set(`=${mark}${key}`, 1n)), keyed(`=${idempotencyKey}`)),
        ];
        expect(roundTrip({ elapsed: 0, items }).items).toEqual(items);
      }),
      { numRuns: cases(300) },
    );
  });

  it("escapes a leading byte order mark, so that msgpackr cannot strip it", () => {
    const items: Item[] = [{ kind: "run", key: `\u{feff}${"k".repeat(100)}`, by: 1n, count: 1 }];
    const bytes = [...encodePayload({ elapsed: 0, items })];
    const mark = bytes.findIndex((_, at) => bytes[at] === 0xef && bytes[at + 1] === 0xbb);
    expect(bytes[mark - 1]).toBe("=".charCodeAt(0));
  });

  it("encodes 1,000 merged adds to one key in 21 bytes", () => {
    const items: Item[] = [{ kind: "run", key: "items:acme", by: 1n, count: 1000 }];
    expect(encodePayload({ elapsed: 12, items })).toHaveLength(21);
  });

  it("encodes a fixed payload to the recorded bytes, which existing logs depend on", () => {
    const items: Item[] = [
      { kind: "run", key: "a", by: 1n, count: 300 },
      item(add("b", -2n, { max: INT64_MAX, once: "m" }), keyed("k")),
      item(batch(set("c", INT64_MIN, 7), remove("d")), place(3, 2, 1)),
      item(OPEN),
    ];
    const hex = [...encodePayload({ elapsed: 70_000, items })].map((byte) =>
      byte.toString(16).padStart(2, "0"),
    );
    expect(hex.join("")).toMatchInlineSnapshot(
      `"9301ce00011170949400a16101cd012c93019600a162fec0d37fffffffffffffffa16da16b93019203929401a163d38000000000000000079202a1649303020192019104"`,
    );
  });

  it("encodes the condition that a counter must exist as revision -1", () => {
    const items = [item(set("a", 5n, "any")), item(remove("a", "any"))];
    expect(encodePayload({ elapsed: 0, items })).toEqual(
      raw([
        1,
        0,
        [
          [1, [1, "a", 5, -1]],
          [1, [2, "a", -1]],
        ],
      ]),
    );
    expect(roundTrip({ elapsed: 0, items }).items).toEqual(items);
    expect(decodePayload(raw([1, 0, [[1, [2, "a", -2]]]])).items).toMatchObject([{ kind: "invalid" }]);
  });

  it("encodes an add that is clamped to its min or max with a different operation code than a plain add, and decodes it unchanged", () => {
    const items = [item(add("b", -2n, { min: 0n, saturate: true, once: "m" }))];
    expect(encodePayload({ elapsed: 0, items })).toEqual(raw([1, 0, [[1, [5, "b", -2, 0, null, "m"]]]]));
    expect(roundTrip({ elapsed: 0, items }).items).toEqual(items);
    const batched = [item(batch(add("a", 3n, { max: 5n, saturate: true }), add("a", 3n, { max: 5n })))];
    expect(encodePayload({ elapsed: 0, items: batched })).toEqual(
      raw([
        1,
        0,
        [
          [
            1,
            [
              3,
              [
                [5, "a", 3, null, 5],
                [0, "a", 3, null, 5],
              ],
            ],
          ],
        ],
      ]),
    );
    expect(roundTrip({ elapsed: 0, items: batched }).items).toEqual(batched);
  });

  it("encodes the repeated changes of a batch once, with a list of indexes for their order", () => {
    const items = [item(saidOnce([add("a"), add("b", 2n), add("a"), remove("c"), add("a")]))];
    const changes = [
      [0, "a", 1],
      [0, "b", 2],
      [2, "c"],
    ];
    const order = Buffer.from([0, 1, 0, 2, 0]);
    expect(encodePayload({ elapsed: 0, items })).toEqual(raw([1, 0, [[1, [6, changes, order]]]]));
    expect(roundTrip({ elapsed: 0, items }).items).toEqual(items);
  });

  it("uses two-byte indexes for a batch with more than 256 distinct changes", () => {
    for (const distinct of IS_QUICK ? [256, 257] : [256, 257, 999]) {
      const adds = Array.from({ length: distinct }, (_, at) => add(`k${at}`));
      const items = [item(saidOnce([...adds, ...adds.slice(-1)]))];
      const written = decodeRaw(encodePayload({ elapsed: 0, items }));
      expect(written).toHaveLength((distinct + 1) * (distinct > 256 ? 2 : 1));
      expect([...written.subarray(distinct > 256 ? -4 : -2)]).toEqual(
        distinct > 256
          ? [(distinct - 1) & 0xff, (distinct - 1) >> 8, (distinct - 1) & 0xff, (distinct - 1) >> 8]
          : [255, 255],
      );
      expect(roundTrip({ elapsed: 0, items }).items).toEqual(items);
    }
  });

  it("returns encoded bytes in their own ArrayBuffer, and adds no properties to the buffer that it decodes", () => {
    const payload: Payload = { elapsed: 1, items: [item(add("a"))] };
    const bytes = encodePayload(payload);
    expect(Object.getPrototypeOf(bytes)).toBe(Uint8Array.prototype);
    expect(bytes.buffer.byteLength).toBe(bytes.length);
    decodePayload(bytes);
    expect(Object.keys(bytes)).toEqual(Object.keys(new Uint8Array(bytes.length)));
  });

  it("decodes a payload at an offset within a larger buffer", () => {
    const payload: Payload = { elapsed: 1, items: [item(add("a", 1n, { once: "x".repeat(300) }))] };
    const bytes = encodePayload(payload);
    const around = new Uint8Array(bytes.length + 20).fill(0xc1);
    around.set(bytes, 7);
    expect(decodePayload(around.subarray(7, 7 + bytes.length))).toEqual(payload);
  });

  it("ignores fields that a newer version has appended", () => {
    const later = raw([
      1,
      5,
      [
        [0, "a", 1, 2, "new"],
        [1, [0, "a", 1, null, 9, "m", "new"], "k", "new"],
        [1, [1, "a", 7, 3, "new"], [1, 2, 0, "new"]],
        [1, [2, "a", null, "new"], null],
        [1, [3, [[2, "a"]], "new"]],
        [1, [4, "new"]],
      ],
      "new",
    ]);
    expect(decodePayload(later)).toEqual({
      elapsed: 5,
      items: [
        { kind: "run", key: "a", by: 1n, count: 2 },
        item(add("a", 1n, { max: 9n, once: "m" }), keyed("k")),
        item(set("a", 7n, 3), place(1, 2)),
        item(remove("a")),
        item(batch(remove("a"))),
        item(OPEN),
      ],
    });
  });

  it.each<[string, unknown]>([
    ["an unknown, newer payload format", [NEWEST_FORMATS.payload + 1, 0, []]],
    ["a payload without a format number", []],
    ["a payload that is not an array", 7],
    ["a map instead of an array", { format: 1 }],
    ["a payload without a list of items", [1, 0]],
    ["a negative elapsed time", [1, -1, []]],
    ["an elapsed time of half a millisecond", [1, 0.5, []]],
    ["an unknown item type", [1, 0, [[2, "a"]]]],
    ["an item that is not an array", [1, 0, ["a"]]],
    ["an unknown operation", [1, 0, [[1, [99, "a", 1]]]]],
    ["an unknown operation after an invalid one", [2, 0, [[1, [11, [[9, "a", -1], [99]]]]]]],
    ["a batch in a batch", [1, 0, [[1, [3, [[3, [[2, "a"]]]]]]]]],
    ["an openSession inside a batch", [1, 0, [[1, [3, [[4]]]]]]],
    ["an openSession inside an indexed batch", [1, 0, [[1, [6, [[4]], Buffer.from([0, 0])]]]]],
  ])("throws MalformedBytes for %s", (_, value) => {
    expect(() => decodePayload(raw(value))).toThrow(MalformedBytes);
  });

  it.each<[string, unknown]>([
    ["a hold that is neither confirmed nor released", [1, 0, [[1, [10, "a", 1]]]]],
    ["a negative TTL", [2, 0, [[1, [9, "a", [-2_000]]]]]],
    ["an expiry after all dates", [2, 0, [[1, [9, "a", 4e15 + 1]]]]],
    [
      "a period that the entry does not name",
      [2, 0, [[1, [7, "a", 1, null, null, null, null, 0, "day utc"]]]],
    ],
    ["merged adds with an amount of 0", [1, 0, [[0, "a", 0, 1]]]],
    ["merged adds with a count of 0", [1, 0, [[0, "a", 1, 0]]]],
    ["merged adds with a fractional count", [1, 0, [[0, "a", 1, 0.5]]]],
    ["a key that is not a string", [1, 0, [[0, 7, 1, 1]]]],
    ["a fractional amount", [1, 0, [[0, "a", 1.5, 1]]]],
    ["an integer beyond 64 bits", [1, 0, [[0, "a", 2n ** 63n, 1]]]],
    ["a double that is no safe integer", [1, 0, [[0, "a", 2 ** 60, 1]]]],
    ["an add without an amount", [1, 0, [[1, [0, "a"]]]]],
    ["a saturating add without min or max", [1, 0, [[1, [5, "a", 1]]]]],
    ["an empty batch", [1, 0, [[1, [3, []]]]]],
    ["a batch of 10,001 changes", [1, 0, [[1, [3, Array.from({ length: 10_001 }, () => [2, "a"])]]]]],
    ["an indexed batch without a repeated change", [1, 0, [[1, [6, [[2, "a"]], Buffer.from([0])]]]]],
    ["an indexed batch without indexes", [1, 0, [[1, [6, [[2, "a"]]]]]]],
    ["batch indexes that are not bytes", [1, 0, [[1, [6, [[2, "a"]], [0, 0]]]]]],
    ["a batch index out of range", [1, 0, [[1, [6, [[2, "a"]], Buffer.from([0, 1])]]]]],
    [
      "a batch change that no index refers to",
      [
        1,
        0,
        [
          [
            1,
            [
              6,
              [
                [2, "a"],
                [2, "b"],
              ],
              Buffer.from([0, 0, 0]),
            ],
          ],
        ],
      ],
    ],
    [
      "batch indexes in non-canonical order",
      [
        1,
        0,
        [
          [
            1,
            [
              6,
              [
                [2, "a"],
                [2, "b"],
              ],
              Buffer.from([1, 0, 0]),
            ],
          ],
        ],
      ],
    ],
    ["a batch with 1,001 indexes", [1, 0, [[1, [6, [[2, "a"]], Buffer.alloc(1_001)]]]]],
    [
      "a truncated two-byte batch index",
      [1, 0, [[1, [6, Array.from({ length: 257 }, (_, at) => [2, `${at}`]), Buffer.alloc(517)]]]],
    ],
    ["a negative revision", [1, 0, [[1, [1, "a", 1, -2]]]]],
    ["a session without a sequence number", [1, 0, [[1, [2, "a"], [1]]]]],
  ])("marks only the item as invalid, instead of throwing, when it decodes %s", (_, value) => {
    expect(decodePayload(raw(value)).items).toEqual([{ kind: "invalid", reason: expect.any(String) }]);
  });

  it("rejects truncated payloads and trailing bytes, and still decodes the next valid payload", () => {
    const whole: Payload = { elapsed: 64, items: [item(add("a", 100n, { once: "member" }), keyed("key"))] };
    const bytes = encodePayload(whole);
    for (let length = 0; length < bytes.length; length++) {
      expect(() => decodePayload(bytes.subarray(0, length))).toThrow(MalformedBytes);
    }
    expect(() => decodePayload(Uint8Array.of(...bytes, 0))).toThrow(MalformedBytes);
    expect(decodePayload(bytes)).toEqual(whole);
  });

  it("throws only MalformedBytes for random bytes, and still decodes the next valid payload", async () => {
    const good = encodePayload({ elapsed: 64, items: [item(add("a", 100n))] });
    const expected = decodePayload(good);
    const flipped = fc.tuple(fc.nat(good.length - 1), fc.nat(255)).map(([at, byte]) => {
      const bytes = good.slice();
      bytes[at] = byte;
      return bytes;
    });
    // d4 72 begins the definition of a record, which must not outlive its bytes.
    const record = fc.uint8Array({ maxLength: 20 }).map((b) => Uint8Array.of(0x93, 0xd4, 0x72, 0x40, ...b));
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 60 }), flipped, record), (bytes) => {
        try {
          decodePayload(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(MalformedBytes);
        }
        expect(decodePayload(good)).toEqual(expected);
      }),
      { numRuns: cases(1_000) },
    );
  });

  it("rejects arrays that are nested deeply enough to exhaust the stack", () => {
    expect(() => decodePayload(new Uint8Array(300_000).fill(0x91))).toThrow(MalformedBytes);
  });
});
