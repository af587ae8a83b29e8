import { expect, it } from "vitest";
import { fairnessKey } from "../../../src/node/access/index.ts";

it("fair scheduling groups clients by tenant, else by API token, else by IP address", () => {
  const groups = [
    [
      fairnessKey({ tenant: "a", token: "x" }, "10.0.0.1"),
      fairnessKey({ tenant: "a", token: "y" }, "10.0.0.2"),
    ],
    [fairnessKey({ token: "a" }, "10.0.0.1"), fairnessKey({ token: "a" }, "10.0.0.2")],
    [fairnessKey({ token: "10.0.0.1" }, "10.0.0.1")],
    [fairnessKey({ tenant: "increment-only", token: "b" }, "10.0.0.1"), fairnessKey({ token: "b" }, "::1")],
    [fairnessKey({ tenant: "limit-only", token: "c" }, "10.0.0.1"), fairnessKey({ token: "c" }, "::1")],
    [
      fairnessKey(undefined, "10.0.0.1"),
      fairnessKey({ token: undefined }, "::ffff:10.0.0.1"),
      fairnessKey({ tenant: "increment-only", token: undefined }, "10.0.0.1"),
    ],
    [fairnessKey(undefined, "2001:db8::1"), fairnessKey(undefined, "2001:db8::2")],
  ];
  expect(groups.map((keys) => new Set(keys).size)).toEqual(groups.map(() => 1));
  expect(new Set(groups.flat()).size).toBe(groups.length);
});
