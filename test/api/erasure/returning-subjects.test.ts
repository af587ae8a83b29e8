import { expect, it } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";

it("a subject that returns in the month of its erasure gets another key, and other subjects get none", async () => {
  const api = await CreditBench.start({ lateEvents: "3d" });
  const keys = [];
  for (const event of ["first", "second", "third"]) {
    const preview = await api.limit({ policy: "tokens", subject: "acme", cost: 0 });
    await api.record(event, 5);
    const [row] = await api.usage();
    expect(preview["key"]).toBe(row?.["key"]);
    keys.push(row?.["key"]);
    await api.ok("DELETE", "/v1/subjects/acme?force=true");
  }
  expect(new Set(keys).size).toBe(3);
  expect(keys[0]).toBe("tokens:acme:2030-01");
  expect(await api.check(1, "other")).toMatchObject({ key: "tokens:other:2030-01" });
});
