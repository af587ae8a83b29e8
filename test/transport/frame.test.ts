import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { FRAME_HEADER_BYTES, FrameReader, toFrame } from "../../src/transport/frame.ts";
import { cases } from "../support/cases.ts";

const payloads = fc.array(fc.uint8Array({ minLength: 1, maxLength: 300 }), { maxLength: 8 });

/** Cuts `bytes` at positions that `cuts` gives, in any order. */
function pieces(bytes: Buffer, cuts: readonly number[]): Buffer[] {
  const at = [0, ...cuts.map((cut) => cut % (bytes.length + 1)), bytes.length].sort((a, b) => a - b);
  return at.slice(1).map((end, i) => Buffer.from(bytes.subarray(at[i], end)));
}

function read(reader: FrameReader, chunks: readonly Buffer[]): { got: Buffer[]; fault: string | undefined } {
  const got: Buffer[] = [];
  for (const chunk of chunks) {
    const fault = reader.push(chunk, (payload) => {
      got.push(Buffer.from(payload));
      return true;
    });
    if (fault !== undefined) return { got, fault };
  }
  return { got, fault: undefined };
}

describe("the frame reader", () => {
  it("finds the same frames however the stream is cut into chunks", async () => {
    await fc.assert(
      fc.property(payloads, fc.array(fc.nat(), { maxLength: 30 }), (list, cuts) => {
        const stream = Buffer.concat(list.map(toFrame));
        const { got, fault } = read(new FrameReader(300), pieces(stream, cuts));
        expect(fault).toBeUndefined();
        expect(got.map((payload) => Uint8Array.from(payload))).toEqual(list);
      }),
      { numRuns: cases(300) },
    );
  });

  it("returns the frames before a flipped bit, and none from there on", async () => {
    await fc.assert(
      fc.property(
        payloads.filter((list) => list.length > 0),
        fc.nat(),
        (list, at) => {
          const stream = Buffer.concat(list.map(toFrame));
          const bit = at % (stream.length * 8);
          stream[bit >>> 3] = (stream[bit >>> 3] as number) ^ (1 << (bit & 7));
          const { got } = read(new FrameReader(300), [stream]);
          let intact = 0;
          for (let end = 0; intact < list.length; intact++) {
            end += FRAME_HEADER_BYTES + (list[intact] as Uint8Array).length;
            if (end * 8 > bit) break;
          }
          expect(got.map((payload) => Uint8Array.from(payload))).toEqual(list.slice(0, intact));
        },
      ),
      { numRuns: cases(500) },
    );
  });

  it("rejects an oversized frame as soon as its 4-byte length has arrived, and also rejects an empty frame", () => {
    const reader = new FrameReader(1000);
    expect(read(reader, [Buffer.from([0, 0, 3, 0xe9])]).fault).toBeMessage("long frame", 1001, 1000);
    expect(read(new FrameReader(1000), [toFrame(Buffer.alloc(1000))]).fault).toBeUndefined();
    expect(read(new FrameReader(1000), [Buffer.alloc(8)]).fault).toBeMessage("empty frame");
  });

  it("allocates memory for the bytes received, not for the claimed frame length", () => {
    const reader = new FrameReader(1_000_000_000);
    const claim = Buffer.alloc(8);
    claim.writeUInt32BE(1_000_000_000, 0);
    expect(read(reader, [claim, Buffer.alloc(1000)]).fault).toBeUndefined();
    expect(reader.heldBytes).toBeLessThan(4096);
  });

  it("reassembles a large frame that arrives one byte at a time", () => {
    const bytes = cases(200_000);
    const frame = toFrame(Buffer.alloc(bytes, 7));
    const { got, fault } = read(
      new FrameReader(bytes),
      Array.from(frame, (byte) => Buffer.from([byte])),
    );
    expect(fault).toBeUndefined();
    expect(got[0]?.equals(Buffer.alloc(bytes, 7))).toBe(true);
  });

  it("delivers no further frame after an invalid frame, or after its callback has returned false", () => {
    const reader = new FrameReader(100);
    expect(read(reader, [Buffer.alloc(8)]).fault).toBeDefined();
    expect(read(reader, [toFrame(Buffer.from("x"))]).got).toEqual([]);
    const stopped = new FrameReader(100);
    let calls = 0;
    stopped.push(Buffer.concat([toFrame(Buffer.from("a")), toFrame(Buffer.from("b"))]), () => {
      calls++;
      return false;
    });
    expect(calls).toBe(1);
  });
});
