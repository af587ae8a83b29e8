/** Commands that refuse instead of giving a plausible wrong result, against the real API and state machine. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { type MemoryCluster, memoryCluster } from "../client/memory-cluster.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { raftally } from "./terminal.ts";

let cluster: MemoryCluster;
beforeEach(() => {
  cluster = memoryCluster();
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

const run = (line: string) =>
  raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" });
const refused = (advice: string) => ({ exitCode: 1, error: expect.stringContaining(advice) });

function save(name: string, text: string): string {
  const directory = temporaryDirectory();
  onTestFinished(directory.remove);
  const path = join(directory.path, name);
  writeFileSync(path, text);
  return path;
}

describe("a counter with holds", () => {
  beforeEach(
    async () => void (await cluster.client.increment("stock", { by: -4, once: "cart", hold: "1h" })),
  );

  it("is set only by a command that says whether the value includes them", async () => {
    expect(await run("set stock 10")).toMatchObject(refused("--with-holds"));
    expect((await run("set stock 10 --with-holds --without-holds")).exitCode).toBe(2);
    expect((await run("set stock 10 --with-holds")).out).toBe("10");
    expect((await run("set stock 10 --without-holds")).out).toBe("6");
  });

  it("stops an import before any row is written", async () => {
    const rows = Array.from({ length: 3_000 }, (_, n) => `a${n},1\n`).join("");
    const line = `import ${save("stock.csv", `key,value\n${rows}stock,10\n`)} --yes`;
    expect(await run(line)).toMatchObject(refused("--with-holds"));
    expect(await cluster.client.get("a0")).toBeUndefined();
    expect((await run(`${line} --with-holds`)).exitCode).toBe(0);
    expect(await cluster.client.get("stock")).toMatchObject({ value: 10n, held: -4n });
  });
});

it("raftally limit does not exit with 0 for a subject that looks like --help or --version", async () => {
  for (const flag of ["-h", "--help", "--version"])
    expect((await run(`limit api ${flag}`)).exitCode, flag).toBe(2);
  expect((await run("limit --help")).exitCode).toBe(0);
});

describe("raftally policy", () => {
  it("blocked lists a subject until its reset, which fails while an override of 0 remains", async () => {
    await run("policy set login --max 1 --window 1m --block-for 15m");
    for (const line of ["limit login ada", "limit login ada", "policy update login eve --max 0"])
      await run(line);
    expect((await run("policy blocked login")).out).toMatch(
      /eve +override .*\nada +blockFor +2030-03-10T12:30/,
    );
    expect((await run("policy reset login ada")).exitCode).toBe(0);
    expect(await run("policy reset login eve")).toMatchObject(refused("--unset max"));
    await run("policy update login eve --unset max");
    expect(await run("policy blocked login --json")).toMatchObject({ exitCode: 0, out: "" });
  });

  it("reset fails while slots block the subject, and the advised commands free them", async () => {
    await run("policy set jobs --max 1 --algorithm concurrent");
    await run("limit jobs acme --event j1 --hold 1h");
    expect(await run("policy reset jobs acme")).toMatchObject(refused("--release"));
    expect((await run("holds jobs:acme:slots")).out).toContain("j1");
    await run("limit jobs acme --release --event j1");
    expect((await run("policy reset jobs acme")).exitCode).toBe(0);
  });

  it("apply groups the overrides of a new rate limit as the cluster does, and refuses another mode", async () => {
    const api = { max: 1, window: "1m", overrides: { "2001:db8::1": { max: 0 }, "7::42": { max: 2 } } };
    const apply = (policy: object) =>
      run(`policy apply ${save("p.json", JSON.stringify({ policies: { api: policy } }))} --prune`);
    for (const count of ["3 changes", "0 changes"]) expect((await apply(api)).error).toContain(count);
    expect(await apply({ ...api, subjects: "text" })).toMatchObject(refused("subjects"));
  });
});
