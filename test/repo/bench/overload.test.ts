import { describe, expect, it } from "vitest";
import { findRecovery } from "../../../bench/overload/open-loop.ts";
import type { Outcome } from "../../../bench/overload/pool.ts";
import { httpProtocol, redisProtocol } from "../../../bench/overload/protocols.ts";

const RATE = 100;

function repeat(...runs: readonly (readonly [number, Outcome])[]): Outcome[] {
  return runs.flatMap(([length, outcome]) => Array.from({ length }, () => outcome));
}

describe("the recovery time of the overload benchmark", () => {
  it("is the time of the first served call after a run of timeouts, if 99% of the later calls are served", () => {
    const outcomes = repeat([150, "timedOut"], [100, "served"], [3, "refused"], [197, "served"]);
    expect(findRecovery(outcomes, RATE)).toBe(1.5);
  });

  it("lasts until the final run of refused calls ends, even if calls were served before it", () => {
    expect(findRecovery(repeat([200, "served"], [50, "refused"], [300, "served"]), RATE)).toBe(2.5);
  });

  it("is undefined if calls have been served for less than three seconds since the last failure", () => {
    expect(findRecovery(repeat([100, "failed"], [299, "served"]), RATE)).toBeUndefined();
  });
});

describe("the reply parsers of the overload benchmark", () => {
  const http = httpProtocol(() => "GET /");
  const redis = redisProtocol(() => "PING");
  const chunked = 'Connection: close\r\n\r\n15\r\n{"code":"OVERLOADED"}\r\n0\r\n\r\n';

  it.each([
    ["an HTTP 200 as served", http, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", "served", false],
    [
      "a chunked HTTP 503 for overload as refused",
      http,
      `HTTP/1.1 503 Service Unavailable\r\n${chunked}`,
      "refused",
      true,
    ],
    [
      "an HTTP 503 with another error code as failed",
      http,
      'HTTP/1.1 503 Service Unavailable\r\nContent-Length: 12\r\n\r\n{"code":"X"}',
      "failed",
      false,
    ],
    ["a Redis integer reply as served", redis, ":12\r\n", "served", false],
    ["a Redis OVERLOADED error as refused", redis, "-OVERLOADED retry\r\n", "refused", false],
    [
      "the Redis error for too many clients as refused",
      redis,
      "-ERR max number of clients reached\r\n",
      "refused",
      true,
    ],
    ["any other Redis error as failed", redis, "-ERR other\r\n", "failed", false],
  ])(
    "classify %s, but only once its last byte has arrived",
    (_, protocol, text, outcome, closesConnection) => {
      const replies = [...text].map((byte) => protocol.read(Buffer.from(byte)));
      const last = replies.pop();
      expect(replies.filter(Boolean)).toEqual([]);
      expect({ closesConnection: false, ...last }).toEqual({ outcome, closesConnection });
    },
  );
});
