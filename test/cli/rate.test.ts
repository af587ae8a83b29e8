import { describe, expect, it } from "vitest";
import { parseCommandLine } from "../../src/cli/index.ts";
import { formatRate, rate } from "../../src/cli/shared/values.ts";

describe("--rate-limit", () => {
  it.each([
    ["100/10s", { requests: 100, seconds: 10 }],
    ["1/1s", { requests: 1, seconds: 1 }],
    ["5000/m", { requests: 5_000, seconds: 60 }],
    ["1000000/24h", { requests: 1_000_000, seconds: 86_400 }],
  ])("parses %s, and formats it as text that parses to the same rate", (text, value) => {
    expect(rate(text)).toEqual({ ok: true, value });
    expect(rate(formatRate(value))).toEqual({ ok: true, value });
  });

  it.each([
    ["an empty value", ""],
    ["a count without a window", "100"],
    ["a window without a unit", "100/10"],
    ["a count of 0", "0/10s"],
    ["a window of 0 s", "10/0s"],
    ["a count above a million", "1000001/s"],
    ["a window above 24 hours", "1/25h"],
    ["a window below one second", "1/500ms"],
    ["a negative count", "-1/s"],
    ["a fractional count", "1.5/s"],
    ["a space before the unit", "1/1 s"],
    ["a second slash", "1/s/s"],
  ])("refuses %s", (_, text) => {
    expect(rate(text)).toMatchObject({
      ok: false,
      expected: expect.toBeMessage("invalid rate"),
    });
  });
});

describe("the options of serve and cluster", () => {
  it.each(["serve", "cluster"])(
    "%s accepts --rate-limit, --badges and --allow-origin as flags and as environment variables",
    (command) => {
      const origin = "https://shop.example";
      const flags = parseCommandLine(
        [command, "--rate-limit", "100/10s", "--badges", "--allow-origin", origin],
        {},
      );
      const variables = parseCommandLine([command], {
        RAFTALLY_RATE_LIMIT: "100/10s",
        RAFTALLY_BADGES: "true",
        RAFTALLY_ALLOW_ORIGIN: origin,
      });
      for (const request of [flags, variables]) {
        expect(request).toMatchObject({
          kind: "run",
          parsed: {
            values: { badges: true, rateLimit: { requests: 100, seconds: 10 }, allowOrigin: [origin] },
          },
        });
      }
      expect(parseCommandLine([command], {})).toMatchObject({
        parsed: { values: { badges: false, rateLimit: undefined, allowOrigin: undefined } },
      });
    },
  );
});
