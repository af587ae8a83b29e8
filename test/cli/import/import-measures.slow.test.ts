import { beforeEach, describe, expect, it } from "vitest";
import { createImporter, type Importer } from "./kit.ts";

let importer: Importer;

beforeEach(async () => {
  importer = await createImporter();
  await importer.cluster.client.policies.put("mau", { max: 1, per: "month", measure: "distinct" });
  await importer.cluster.client.policies.put("seats", { max: 5, per: "month", measure: "peak" });
});

/** Returns the exit code, and all counters afterwards. */
async function bill(content: string, flags: string): Promise<readonly unknown[]> {
  const { exitCode } = await importer.run(content, flags);
  return [exitCode, await importer.counters()];
}

describe("an import for the measure distinct", () => {
  const BY_USER = "--usage mau --id-column user_id";
  const LOGINS = `id,org_id,user_id,time
1,acme,ada,2030-01-05 09:00
2,acme,ada,2030-01-05 09:00
3,acme,bob,2030-01-06 09:00
4,acme,ada,2030-01-31 23:30
5,acme,ada,2030-02-01 00:15
6,globex,ada,2030-02-02 09:00`;
  const USERS = { "mau:acme:2030-01": 2, "mau:acme:2030-02": 1, "mau:globex:2030-02": 1 };

  it("counts each user once in each period, also in a rerun and in a longer export", async () => {
    for (const _ of [1, 2]) expect(await bill(LOGINS, BY_USER)).toEqual([0, USERS]);
    const longer = `${LOGINS}\n7,acme,ada,2030-02-03 09:00\n8,acme,bob,2030-02-03 09:00`;
    expect(await bill(longer, BY_USER)).toEqual([0, { ...USERS, "mau:acme:2030-02": 2 }]);
  });

  it("counts in each subject's own periods", async () => {
    await importer.cluster.client.policies.update("mau", { anchor: "2029-12-06" });
    await importer.run(LOGINS, `${BY_USER} --where org_id=acme`);
    expect(Object.values(await importer.counters())).toEqual([1, 2]);
  });

  it.each(["", "--value-column none", "--id-column none", "--skip-bad-rows"])(
    "counts no rows as users with the options %j, and names --id-column",
    async (flags) => {
      const { exitCode, error } = await importer.run(LOGINS, `--usage mau --subject-column org_id ${flags}`);
      expect([exitCode, await importer.counters()]).toEqual([1, {}]);
      expect(error).toContain("--id-column with");
    },
  );

  it("does not take the users for the subjects", async () => {
    const content = "user_id,time\nada,2030-01-05\nbob,2030-01-05";
    expect((await importer.run(content, BY_USER)).error).toContain("--subject NAME");
    expect(await bill(content, `${BY_USER} --subject app`)).toEqual([0, { "mau:app:2030-01": 2 }]);
  });

  it("counts a user once whatever its value, and stops at an idle user", async () => {
    const content = "org,user_id,date,calls\nacme,ada,2030-01-05,70\nacme,bob,2030-01-05,0";
    expect(await bill(content, BY_USER)).toEqual([1, {}]);
    expect(await bill(content, `${BY_USER} --skip-bad-rows`)).toEqual([0, { "mau:acme:2030-01": 1 }]);
    expect(await bill(content, `${BY_USER} --value-column none`)).toEqual([0, { "mau:acme:2030-01": 2 }]);
  });

  it.each([
    ["a row without a user", "7,acme,,2030-01-07 09:00", ""],
    ["another spelling of a user", "7,acme,Ada,2030-01-07 09:00", ""],
    ["--scale", "", "--scale 100"],
  ])("stops at %s", async (_, row, flags) => {
    expect(await bill(`${LOGINS}\n${row}`, `${BY_USER} ${flags}`)).toEqual([1, {}]);
  });

  it("accepts the known users of a closed period, and stops at a new one", async () => {
    await importer.run(LOGINS, BY_USER);
    await importer.cluster.client.policies.update("mau", { lateEvents: "3d" });
    expect(await bill(LOGINS, BY_USER)).toEqual([0, USERS]);
    const late = `${LOGINS}\n7,acme,eve,2030-01-07 09:00\n8,acme,eve,2030-03-07 09:00`;
    expect(await bill(late, BY_USER)).toEqual([1, USERS]);
  });
});

describe("an import for the measure peak", () => {
  const SEATS = "--usage seats";
  const readings = (...values: readonly number[]): string =>
    `customer,date,model,count\n${values.map((value, at) => `acme,2030-01-0${at + 1},m,${value}`).join("\n")}`;
  const january = (peak: number) => ({ "seats:acme:2030-01": peak });

  it("counts the highest reading of each period, also in a rerun, and sends no label", async () => {
    const content = `${readings(4, 8, 3, 8)}\nacme,2030-02-01,m,0`;
    for (const _ of [1, 2])
      expect(await bill(content, SEATS)).toEqual([0, { ...january(8), "seats:acme:2030-02": 0 }]);
  });

  it.each([
    ["the peak has grown", [4, 9, 3], 9],
    ["another reading has grown", [6, 8, 3], 8],
    ["another reading has fallen", [2, 8, 3], 8],
  ])("accepts a later export in which %s", async (_, values, peak) => {
    await importer.run(readings(4, 8, 3), SEATS);
    expect(await bill(readings(...values), SEATS)).toEqual([0, january(peak)]);
  });

  it("stops if the reading that set the peak has fallen, until a refund lowers the peak", async () => {
    await importer.run(readings(4, 80), SEATS);
    const { exitCode, error } = await importer.run(readings(4, 78), SEATS);
    expect([exitCode, error]).toEqual([1, expect.stringMatching(/Line 3: .* 80 .* 78/s)]);
    const refund = { policy: "seats", subject: "acme", event: "typo", by: -2, at: "2030-01-20T00:00:00Z" };
    await importer.cluster.client.usage.record(refund);
    expect(await bill(readings(4, 78), SEATS)).toEqual([0, january(78)]);
  });

  it.each([
    ["a negative reading", [4, -1], ""],
    ["--value-column none", [4], "--value-column none"],
    ["--label-column", [4], "--label-column model"],
  ])("stops at %s", async (_, values, flags) => {
    expect(await bill(readings(...values), `${SEATS} ${flags}`)).toEqual([1, {}]);
  });
});
