import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { raftally } from "./terminal.ts";

it("raftally export warns that the file omits holds and deduplication IDs, but only if an exported counter has some", {
  timeout: 60_000,
}, async () => {
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  const warnings = async (prefix: string): Promise<string> => {
    const ran = await raftally(["export", "--prefix", prefix, "--url", cluster.node("n1").url]);
    expect(ran).toMatchObject({ exitCode: 0, out: expect.stringContaining(`\n${prefix}`) });
    return ran.error;
  };
  await client.set("plain", 1);
  await client.set("seats:a", 10);
  for (const key of ["seats:a", "seats:b", "paid", "renewed"])
    await client.increment(key, { by: -2, once: "cart", hold: "1h" });
  await client.confirm("paid", "cart");
  await client.delete("renewed");
  await client.increment("renewed");

  const withHeld = await raftally(["export", "--held", "--url", cluster.node("n1").url]);
  expect(withHeld.out.split("\n")).toEqual([
    "key,value,expires,held",
    "paid,-2,,0",
    "plain,1,,0",
    "renewed,1,,0",
    "seats:a,8,,-2",
    "seats:b,-2,,-2",
  ]);
  expect((await warnings("seats:")).split("\n")).toEqual([
    expect.toBeMessage("export: holds omitted", "2 counters (seats:a, ...)"),
    expect.stringContaining("raftally backup"),
  ]);
  expect((await warnings("paid")).split("\n")).toEqual([
    expect.stringContaining("omits the events and once IDs of 1 counter (paid)"),
    expect.stringContaining("raftally backup"),
  ]);
  expect([await warnings("plain"), await warnings("renewed")]).toEqual(["", ""]);
  await client.increment("renewed", { once: "next", hold: "1h" });
  expect((await warnings("renewed")).split("\n")[0]).toBeMessage(
    "export: holds omitted",
    "1 counter (renewed)",
  );
});
