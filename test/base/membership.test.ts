import { describe, expect, it } from "vitest";
import { readMember } from "../../src/base/index.ts";

const n1 = { id: "n1", incarnation: "a", peer: "127.0.0.1:4100", api: "http://127.0.0.1:4000" };

describe("parsing a cluster member record", () => {
  it("keeps the known fields and drops unknown fields", () => {
    expect(readMember({ ...n1, role: "voter" })).toEqual(n1);
  });

  it.each([undefined, null, "n1", [], { ...n1, api: undefined }, { ...n1, id: 1 }])(
    "refuses a value that is not an object with the strings id, incarnation, peer and api: %j",
    (value) => {
      expect(readMember(value)).toBeUndefined();
    },
  );
});
