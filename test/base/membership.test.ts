import { describe, expect, it } from "vitest";
import { readMember } from "../../src/base/index.ts";

const n1 = { id: "n1", incarnation: "a", peer: "127.0.0.1:4100", api: "http://127.0.0.1:4000" };

describe("parsing a cluster member record", () => {
  it("keeps the known fields and drops unknown fields", () => {
    expect(readMember({ ...n1, role: "voter" })).toEqual(n1);
  });

  it.each<[string, unknown]>([
    ["undefined", undefined],
    ["null", null],
    ["a string", "n1"],
    ["an array", []],
    ["an object without an API URL", { ...n1, api: undefined }],
    ["an object whose ID is a number", { ...n1, id: 1 }],
  ])("refuses a record that is %s", (_, value) => {
    expect(readMember(value)).toBeUndefined();
  });
});
