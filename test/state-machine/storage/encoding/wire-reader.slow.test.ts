import { Packr } from "msgpackr";
import { describe, expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import { encodePayload } from "../../../../src/state-machine/index.ts";
import { readWire } from "../../../../src/state-machine/storage/encoding/wire-reader.ts";
import { mutateBytes } from "../../../fuzz/bytes.ts";
import { mutateMsgpack } from "../../../fuzz/msgpack.ts";
import { cases, ownSeed } from "../../../support/cases.ts";
import { sample } from "../../../support/sample.ts";
import { extremePayload } from "../../generators/extreme-commands.ts";

const SEED = ownSeed(20_261_225);
const packr = new Packr({ useRecords: false });

describe("the MessagePack reader", () => {
  it("reads every kind of value that entries contain, without msgpackr", () => {
    const numbers = [
      0,
      127,
      128,
      256,
      2 ** 16,
      2 ** 32 - 1,
      2 ** 32,
      -1,
      -33,
      -129,
      -(2 ** 31),
      -(2n ** 63n),
    ];
    const texts = ["", "a", "é€😀", "=\ufeff", "k".repeat(32), "k".repeat(128), "é".repeat(4_096)];
    const value = [
      numbers,
      texts,
      null,
      true,
      false,
      Buffer.alloc(2, 1),
      Buffer.alloc(256),
      Array(16).fill([]),
    ];
    expect(readWire(packr.pack(value))).toEqual(value);
  });

  it("agrees with msgpackr on all intact and damaged entries that it reads", () => {
    const prng = new Prng(SEED);
    const entries = sample(extremePayload, { seed: SEED, numRuns: cases(3_000) }).map((payload) =>
      Buffer.from(encodePayload(payload)),
    );
    let read = 0;
    for (const entry of entries) {
      const other = prng.pick(entries);
      const cut = entry.subarray(0, prng.between(0, entry.length - 1));
      for (const bytes of [entry, cut, mutateBytes(entry, prng, other), mutateMsgpack(entry, prng, other)]) {
        const value = readWire(bytes);
        if (value === undefined) continue;
        expect(value, bytes.toString("hex")).toStrictEqual(packr.unpack(bytes.subarray()));
        read++;
      }
    }
    expect(read).toBeGreaterThan(entries.length);
  });

  it("reads a string only if it is valid UTF-8 without a leading byte order mark", () => {
    const edges = [
      0x41, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbb, 0xbf, 0xc1, 0xc2, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0xf8,
    ];
    const extend = (texts: number[][]): number[][] =>
      texts.flatMap((text) => edges.map((byte) => [...text, byte]));
    const wrong = [1, 2, 3, 4]
      .flatMap((length) => Array.from({ length }).reduce(extend, [[]]))
      .filter((bytes) => {
        const text = Buffer.from(bytes).toString();
        const isValid = Buffer.from(text).equals(Buffer.from(bytes)) && !text.startsWith("\ufeff");
        return readWire(Uint8Array.of(0xa0 + bytes.length, ...bytes)) !== (isValid ? text : undefined);
      });
    expect(wrong).toEqual([]);
  });
});
