import { describe, expect, it } from "vitest";
import { Increments, Puts, Reads } from "../../../bench/load/etcd-calls.ts";
import { Histogram } from "../../../bench/load/histogram.ts";
import { HttpCaller } from "../../../bench/load/http-caller.ts";
import type { HttpWork } from "../../../bench/load/http-work.ts";
import { Decoded, encode } from "../../../bench/load/protobuf.ts";

const WORK: HttpWork = {
  urls: ["http://127.0.0.1:6000"],
  connections: 2,
  method: "POST",
  paths: ["/a", "/b"],
  weight: 1,
};

const ANSWER = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nx: y\r\n\r\nhello";

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}

describe("the benchmark's latency histogram", () => {
  it("reports p50, p99 and p99.9 within about 1% of the true value", () => {
    const histogram = new Histogram();
    for (let ms = 1; ms <= 1_000; ms++) histogram.record(ms);
    for (const [share, ms] of [
      [0.5, 500],
      [0.99, 990],
      [0.999, 999],
    ] as const) {
      expect(histogram.percentile(share)).toBeGreaterThanOrEqual(ms);
      expect(histogram.percentile(share)).toBeLessThanOrEqual(ms * 1.011);
    }
    expect(histogram.figures().max).toBe(1_000);
    expect(histogram.count).toBe(1_000);
  });

  it("reports no percentiles if no latency was recorded", () => {
    expect(new Histogram().figures()).toEqual({});
    expect(new Histogram().percentile(0.5)).toBeNaN();
  });

  it("records extreme latencies of 0 and a billion ms, and reports them as about 0 and as the maximum", () => {
    const histogram = new Histogram();
    for (const ms of [0, 1e-9, 1e9]) histogram.record(ms);
    expect(histogram.percentile(0.5)).toBeLessThan(0.0011);
    expect(histogram.percentile(1)).toBe(1e9);
  });
});

describe("the benchmark's HTTP caller", () => {
  it("cycles through its paths, and each caller starts at a different path", () => {
    const [first, second] = [new HttpCaller(WORK, 0), new HttpCaller(WORK, 1)];
    const lines = [first, first, first, second].map((caller) => textOf(caller.request()).split("\r\n")[0]);
    expect(lines).toEqual(["POST /a HTTP/1.1", "POST /b HTTP/1.1", "POST /a HTTP/1.1", "POST /b HTTP/1.1"]);
    expect(textOf(first.request())).toMatch(/\r\nContent-Length: 0\r\n\r\n$/);
  });

  it("sets Content-Length to the bytes, not the characters, of a non-ASCII body", () => {
    expect(textOf(new HttpCaller({ ...WORK, body: '"é"' }, 0).request())).toMatch(
      /Content-Type: application\/json\r\nContent-Length: 4\r\n\r\n"é"$/,
    );
  });

  it("gives each request a unique idempotency key", () => {
    const work: HttpWork = { ...WORK, paths: ["/a"], numbered: { kind: "key", prefix: "k" } };
    const callers = [new HttpCaller(work, 0), new HttpCaller(work, 1)];
    const keys = callers.flatMap((caller) =>
      [1, 2].map(() => /Idempotency-Key: (\S+)/.exec(textOf(caller.request()))?.[1]),
    );
    expect(new Set(keys).size).toBe(4);
    expect(keys).not.toContain(undefined);
  });

  it("sends its own session ID and consecutive sequence numbers in the Raftally-Session header", () => {
    const caller = new HttpCaller(
      { ...WORK, paths: ["/a"], numbered: { kind: "session", sessions: [7, 8] } },
      1,
    );
    const places = [1, 2].map(() => /Raftally-Session: ([^\r]*)/.exec(textOf(caller.request()))?.[1]);
    expect(places).toEqual(["id=8, seq=1, first=1", "id=8, seq=2, first=2"]);
  });

  it("finds the end of a response that is split at any byte", () => {
    for (let cut = 1; cut < ANSWER.length; cut++) {
      const caller = new HttpCaller(WORK, 0);
      expect(caller.hear(Buffer.from(ANSWER.slice(0, cut)))).toBe("wait");
      expect(caller.hear(Buffer.from(ANSWER.slice(cut)))).toBe("done");
    }
  });

  it.each([
    ["a redirect", ANSWER.replace("200 OK", "307 Temporary Redirect")],
    ["a 503", ANSWER.replace("200 OK", "503 Service Unavailable")],
    ["a response without Content-Length", ANSWER.replace("Content-Length: 5", "Transfer-Encoding: chunked")],
    ["two responses to one request", ANSWER + ANSWER],
  ])("throws on %s instead of counting a success", (_, answer) => {
    expect(() => new HttpCaller(WORK, 0).hear(Buffer.from(answer))).toThrow(/answered/);
  });
});

describe("the benchmark's Protocol Buffers codec", () => {
  it("decodes the numbers, strings and nested messages that it has encoded", () => {
    const message = new Decoded(
      encode([
        [1, 300],
        [2, "text"],
        [3, [[4, 2n ** 40n]]],
        [17, 0],
      ]),
    );
    expect([message.number(1), message.number(17), message.number(9)]).toEqual([300, 0, 0]);
    expect(message.bytes(2)?.toString()).toBe("text");
    expect(message.message(3)?.number(4)).toBe(2 ** 40);
    expect(message.message(9)).toBeUndefined();
  });

  it("encodes the examples of the official documentation byte for byte", () => {
    expect(encode([[1, 150]]).toString("hex")).toBe("089601");
    expect(encode([[2, "testing"]]).toString("hex")).toBe("120774657374696e67");
    expect(encode([[3, [[1, 150]]]]).toString("hex")).toBe("1a03089601");
  });

  it("skips fixed-width fields, and throws on a truncated message", () => {
    const fixed = Buffer.from([0x09, 1, 2, 3, 4, 5, 6, 7, 8, 0x15, 1, 2, 3, 4, 0x18, 5]);
    expect(new Decoded(fixed).number(3)).toBe(5);
    expect(() => new Decoded(Buffer.from([0x12, 0x07, 0x74]))).toThrow(RangeError);
    expect(() => new Decoded(Buffer.from([0x08, 0x96]))).toThrow(RangeError);
  });
});

describe("the benchmark's etcd requests", () => {
  /** The answer to a transaction, as etcd's protocol has it. */
  const swapped = (revision: number): Buffer =>
    encode([
      [1, [[3, revision]]],
      [2, 1],
    ]);
  const changed = (value: string, modRevision: number): Buffer => {
    const kv = [
      [3, modRevision],
      [5, value],
    ] as const;
    return encode([
      [1, [[3, 99]]],
      [3, [[1, [[2, kv]]]]],
    ]);
  };
  /** What an attempt believes, and what it would write. */
  const attempt = (calls: Increments): readonly [number | undefined, string | undefined] => {
    const request = new Decoded(Buffer.from(calls.request()));
    return [request.message(1)?.number(6), request.message(2)?.message(2)?.bytes(2)?.toString()];
  };

  it("increment by compare-and-swap, and retry with the value that a failed swap returned", () => {
    const calls = new Increments(["k"], 0);
    expect(attempt(calls)).toEqual([0, "1"]);
    expect(calls.hear(changed("41", 7))).toBe("again");
    expect(attempt(calls)).toEqual([7, "42"]);
    expect(calls.hear(swapped(8))).toBe("done");
    expect(attempt(calls)).toEqual([8, "43"]);
  });

  it("retry the same key until its swap succeeds, and then move to the next key", () => {
    const calls = new Increments(["a", "b"], 1);
    const key = (): string | undefined =>
      new Decoded(Buffer.from(calls.request())).message(1)?.bytes(3)?.toString();
    expect(key()).toBe("b");
    calls.hear(changed("1", 2));
    expect(key()).toBe("b");
    calls.hear(swapped(3));
    expect(key()).toBe("a");
  });

  it("cycle through the given keys for puts, use the given key for reads, and throw if a read finds no key", () => {
    const [put, read] = [new Puts(["a", "b"], 1), new Reads("r")];
    const keyOf = (bytes: Uint8Array): string | undefined =>
      new Decoded(Buffer.from(bytes)).bytes(1)?.toString();
    expect([keyOf(put.request()), keyOf(put.request()), keyOf(read.request())]).toEqual(["b", "a", "r"]);
    expect(read.hear(encode([[2, [[5, "1"]]]]))).toBe("done");
    expect(() => read.hear(encode([[1, [[3, 9]]]]))).toThrow("not found");
  });
});
