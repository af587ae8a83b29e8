/** The commands that remove customers' data, against the real API and state machine in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { inOneStep, type MemoryCluster, memoryCluster } from "../client/memory-cluster.ts";
import { refusal } from "../client/stub-nodes.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { raftally } from "./terminal.ts";

const DAY_MS = 86_400_000;
const INVOICED = "--invoiced-to 2030-04-05T00:00:00Z";

let cluster: MemoryCluster;

/** acme and globex have a closed period. */
beforeEach(async () => {
  cluster = memoryCluster();
  await cluster.client.policies.put("tokens", { max: 100, per: "month", lateEvents: "3d" });
  for (const subject of ["acme", "globex"]) await record(subject);
  cluster.service.time += 60 * DAY_MS;
  await cluster.client.delete("tick");
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

const record = (subject: string) => cluster.client.usage.record({ policy: "tokens", subject, event: "e" });
const run = (line: string, answer?: string) =>
  raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" }, answer);
const listKeys = async () => (await cluster.client.list()).counters.map(({ key }) => key);
const parseLines = (text: string): unknown[] => text.split("\n").map((line) => JSON.parse(line));
const isErasure = (line: string): boolean => line.startsWith("DELETE") && !line.includes("dryRun");

describe("raftally erase", () => {
  it("shows the data, and erases it only after a confirmation", async () => {
    const preview = await run(`erase acme nobody acme ${INVOICED} --dry-run --yes`);
    expect(preview).toMatchObject({
      exitCode: 0,
      out: expect.toBeMessage("erase: preview", "acme", "tokens"),
    });
    for (const answer of [undefined, "no"])
      expect(await run(`erase acme nobody ${INVOICED}`, answer)).toMatchObject({
        exitCode: 2,
        out: "",
        error: expect.stringContaining(preview.out),
      });
    expect(await listKeys()).toHaveLength(2);
    const erased = await run(`erase acme nobody ${INVOICED}`, "yes");
    expect(erased.exitCode).toBe(0);
    expect(erased.out.split("\n").sort().join("\n")).toBeMessage("erase: done", "acme", "nobody");
    expect(await listKeys()).toEqual(["tokens:globex:2030-03"]);
  });

  it("leaves a subject whose invoice or credit would be lost, names the flags that help, and erases the others", async () => {
    await cluster.client.grants.put("tokens", "acme", "paid", { amount: 50 });
    const refused = await run("erase acme");
    expect(refused).toMatchObject({
      exitCode: 1,
      error: expect.toBeMessage("erase: active", "50", "tokens:acme:2030-03", "--invoiced-to", "--force"),
    });
    expect((await run("erase acme --dry-run")).exitCode).toBe(1);
    const mixed = await run(`erase acme globex ${INVOICED} --yes --json`);
    expect([mixed.exitCode, mixed.error, ...parseLines(mixed.out)]).toMatchObject([
      1,
      "",
      { subject: "acme", status: "active", discarded: [{ reason: "credit" }] },
      { subject: "globex", status: "erased", policies: [{ counters: 1 }] },
    ]);
    expect(await listKeys()).toEqual(["tokens:acme:2030-03"]);
    const forced = await run("erase acme --force --yes");
    expect(forced).toMatchObject({ exitCode: 0, error: expect.toBeMessage("erase: forced", "50") });
    expect(await listKeys()).toEqual([]);
  });

  it("leaves a subject that is used after the preview, and continues", async () => {
    cluster.intercept = async (line, send) => {
      if (isErasure(line) && line.includes("acme")) await record("acme");
      return send();
    };
    const { exitCode, error } = await run(`erase acme globex ${INVOICED} --yes`);
    expect([exitCode, error]).toEqual([1, expect.toBeMessage("erase: used meanwhile", "add --force")]);
    expect(await listKeys()).toEqual(["tokens:acme:2030-03", "tokens:acme:2030-05"]);
  });

  it("reports a subject that is used between two requests as partly erased, and continues", async () => {
    await cluster.client.policies.put("api", { max: 1, window: "1d" });
    await run("limit api acme");
    let requests = 0;
    cluster.intercept = async (line, send) => {
      if (!isErasure(line) || !line.includes("acme")) return send();
      if (++requests === 1) return inOneStep(send);
      await record("acme");
      return send();
    };
    const { exitCode, out } = await run(`erase acme globex ${INVOICED} --yes --json`);
    expect([exitCode, ...parseLines(out.split("\n").sort().join("\n"))]).toMatchObject([
      3,
      { subject: "acme", status: "partial" },
      { subject: "globex", status: "erased" },
    ]);
    expect(await listKeys()).toEqual(["tokens:acme:2030-03", "tokens:acme:2030-05"]);
  });

  it("exits with 3 if a subject is partly erased, even if another one has failed first", async () => {
    cluster.intercept = async (line, send) => {
      if (!isErasure(line)) return send();
      if (line.includes("acme")) return refusal("NOT_ALLOWED");
      await setImmediate();
      return refusal("OUTCOME_UNKNOWN", { "retry-after": "3600" });
    };
    expect((await run(`erase acme globex ${INVOICED} --yes`)).exitCode).toBe(3);
  });

  it("shows progress, and names the members that did not respond", async () => {
    await cluster.client.policies.put("api", { max: 1, window: "1d" });
    await run("limit api acme");
    cluster.intercept = async (line, send) =>
      isErasure(line)
        ? Response.json({ ...((await (await inOneStep(send)).json()) as object), missing: ["n3"] })
        : send();
    const { exitCode, error } = await run(`erase acme ${INVOICED} --yes`);
    expect([exitCode, error]).toEqual([0, expect.toBeMessage("erase: progress", "still", "n3")]);
  });

  it("reports the previewed data if the response to the erasure is lost", async () => {
    cluster.intercept = async (line, send) => {
      if (!isErasure(line)) return send();
      cluster.intercept = undefined;
      await send();
      throw new TypeError("lost");
    };
    const { out } = await run(`erase acme ${INVOICED} --yes --json`);
    expect(JSON.parse(out)).toMatchObject({ status: "erased", changed: true, policies: [{ counters: 1 }] });
  });

  it.each([
    ["NO_LEADER", 1],
    ["OUTCOME_UNKNOWN", 3],
  ] as const)("says at which subject %s has stopped it", async (code, exitCode) => {
    cluster.intercept = async (line, send) =>
      isErasure(line) && line.includes("globex") ? refusal(code, { "retry-after": "3600" }) : send();
    expect(await run(`erase acme globex ${INVOICED} --yes`)).toMatchObject({
      exitCode,
      out: expect.stringContaining("acme"),
      error: expect.toBeMessage(`erase: ${code}`, "globex"),
    });
  });

  it("erases 40 subjects at a time, and previews them in their order", async () => {
    const names = Array.from({ length: 40 }, (_, n) => `s${n}`);
    for (const name of names) await record(name);
    const sizes: number[] = [];
    let running = 0;
    cluster.intercept = async (line, send) => {
      if (line.includes("/s0?")) await setImmediate();
      if (!isErasure(line)) return send();
      sizes.push(++running);
      await setImmediate();
      return send().finally(() => running--);
    };
    const { exitCode, error } = await run(`erase ${names.join(" ")} --force --yes`);
    expect([exitCode, Math.max(...sizes), error.match(/(?<=^")s\d+/gm)]).toEqual([0, 40, names]);
    expect(await listKeys()).toHaveLength(2);
  });

  describe("with a token's rate limit", () => {
    const names = Array.from({ length: 60 }, (_, n) => `s${n}`);
    const line = `erase ${names.join(" ")} --force --yes --json`;
    const tooMany = () => refusal("TOO_MANY_REQUESTS", { "retry-after": "3600" });

    beforeEach(async () => {
      for (const name of names) await record(name);
    });

    it.each([
      ["previews", (sent: string) => sent.includes("dryRun")],
      ["erasures", isErasure],
    ])("falls back to eight subjects at a time if more %s are refused", async (_, isLimited) => {
      let running = 0;
      let refused = 0;
      cluster.intercept = async (sent, send) => {
        if (!isLimited(sent)) return send();
        if (running >= 8) {
          refused++;
          return tooMany();
        }
        running++;
        await setImmediate();
        return send().finally(() => running--);
      };
      const { exitCode, out } = await run(line);
      expect(refused).toBeGreaterThan(0);
      expect([exitCode, ...parseLines(out)]).toMatchObject([
        0,
        ...names.map(() => ({ status: "erased", policies: [{ counters: 1 }] })),
      ]);
      expect(await listKeys()).toHaveLength(2);
    });

    it("reports the previewed data of a subject that was partly erased before the limit was reached", async () => {
      await cluster.client.policies.put("api", { max: 1, window: "1d" });
      await run("limit api s0");
      const preview = await cluster.client.subjects.erase("s0", { dryRun: true, force: true });
      let attempts = 0;
      cluster.intercept = async (sent, send) => {
        if (!isErasure(sent) || !sent.includes("/s0?") || ++attempts > 2) return send();
        if (attempts === 2) return tooMany();
        await cluster.client.policies.delete("api");
        return Response.json({ ...preview, done: false });
      };
      expect(parseLines((await run(line)).out).at(-1)).toMatchObject({
        subject: "s0",
        status: "erased",
        policies: preview.policies,
      });
    });

    it("stops if the limit also refuses the repeated subject, and names only that subject", async () => {
      let isFirst = true;
      cluster.intercept = async (sent, send) => {
        if (!isErasure(sent)) return send();
        const isRefused = isFirst || sent.includes("/s3?");
        isFirst = false;
        return isRefused ? tooMany() : send();
      };
      expect(await run(line.replace(" --json", ""))).toMatchObject({
        exitCode: 1,
        error: expect.stringContaining('stopped at "s3", whose'),
      });
      expect((await listKeys()).map((key) => key.split(":")[1])).toEqual(["acme", "globex", "s3"]);
    });
  });

  it("prints no control character of a subject", async () => {
    const subject = "a\u001b[2J\u009b\u202e";
    await record(subject);
    for (const flags of ["--dry-run", "--yes", "--force --yes"]) {
      const { out, error } = await run(`erase ${subject} ${flags}`);
      expect(out + error).toContain("a\\u{1b}[2J");
      expect((out + error).replaceAll("\n", "")).not.toMatch(/[\p{Cc}\p{Cf}]/u);
    }
    expect(await listKeys()).toHaveLength(2);
  });

  it("erases nothing if the command line has a mistake", async () => {
    for (const line of ["erase --yes", "erase acme --yes --force false"])
      expect((await run(line)).exitCode).toBe(2);
    for (const line of ["erase acme .. --force --yes", "erase acme --force --yes --invoiced-to soon"])
      expect((await run(line)).exitCode).toBe(1);
    expect(await listKeys()).toHaveLength(2);
    expect((await run("erase --yes -- false")).exitCode).toBe(0);
  });
});

describe("raftally policy apply-expiry", () => {
  it("is named by each command that lowers expires, none of which asks", async () => {
    const directory = temporaryDirectory();
    onTestFinished(directory.remove);
    const file = join(directory.path, "policies.json");
    const tokens = { max: 100, per: "month", lateEvents: "3d", expires: "400d" };
    writeFileSync(file, JSON.stringify({ policies: { tokens } }));
    for (const line of [
      "policy update tokens --expires 600d",
      "policy set tokens --max 100 --per month --late-events 3d --expires 500d",
      `policy apply ${file}`,
    ]) {
      const remedy = "raftally policy apply-expiry tokens";
      expect(await run(line, "no")).toMatchObject({ exitCode: 0, error: expect.stringContaining(remedy) });
      expect((await run(line)).error).not.toContain(remedy);
    }
  });

  it("removes periods only after a confirmation", async () => {
    await record("acme");
    await run("policy update tokens --expires 34d");
    const counts = { policy: "tokens", updated: 1, removed: 2 };
    expect(JSON.parse((await run("policy apply-expiry tokens --dry-run --yes --json")).out)).toEqual(counts);
    for (const answer of [undefined, "no"])
      expect(await run("policy apply-expiry tokens", answer)).toMatchObject({
        exitCode: 2,
        error: expect.toBeMessage(`apply-expiry: answer ${answer}`, "1 period", "2 periods"),
      });
    expect(await listKeys()).toHaveLength(3);
    expect(JSON.parse((await run("policy apply-expiry tokens --json", "yes")).out)).toEqual(counts);
    expect(await listKeys()).toEqual(["tokens:acme:2030-05"]);
  });

  it("says that its figures are incomplete if a response is lost", async () => {
    await run("policy update tokens --expires 400d");
    cluster.intercept = async (line, send) => {
      if (line.includes("dryRun")) return send();
      cluster.intercept = undefined;
      await send();
      throw new TypeError("lost");
    };
    expect((await run("policy apply-expiry tokens")).out).toBeMessage("apply-expiry: incomplete", "lost");
  });

  it("asks nothing if no period would be removed, and runs even if no counter would change", async () => {
    await run("policy update tokens --expires 400d");
    for (const updated of [2, 0]) {
      const { out } = await run("policy apply-expiry tokens --json");
      expect(JSON.parse(out)).toEqual({ policy: "tokens", updated, removed: 0 });
      expect(cluster.sent.at(-1)?.line).toBe("POST /v1/policies/tokens/apply-expiry");
    }
  });
});

describe("raftally delete with --prefix or --match", () => {
  it("refuses the periods of a policy before it deletes anything, and no other counters", async () => {
    await cluster.client.policies.put("api", { max: 1, window: "1d" });
    for (const line of ["limit api acme", "incr visits:acme --per month", "incr tokens:acme:note"])
      await run(line);
    await cluster.client.batch(Array.from({ length: 1_000 }, (_, n) => ({ key: `a:acme:${n}` })));
    expect(await run("delete --prefix tokens: --dry-run")).toMatchObject({ exitCode: 1, out: "" });
    expect(await run("delete --match *:acme:* --yes")).toMatchObject({
      exitCode: 1,
      error: expect.toBeMessage(
        "delete: periods",
        "1 period",
        "raftally erase",
        "raftally policy reset",
        "raftally policy delete tokens",
      ),
    });
    expect((await run("delete --prefix a: --yes")).out).toContain("1,000");
    for (const prefix of ["api:", "visits:", "tokens:acme:n"])
      expect((await run(`delete --prefix ${prefix} --yes`)).exitCode).toBe(0);
    expect(await listKeys()).toEqual(["tokens:acme:2030-03", "tokens:globex:2030-03"]);
    expect(await run("delete tokens:acme:2030-03")).toMatchObject({
      exitCode: 1,
      error: expect.toBeMessage("delete: one period", "POLICY_CONFLICT", "raftally erase"),
    });
    await cluster.client.policies.delete("tokens");
    expect((await run("delete --prefix tokens: --yes")).exitCode).toBe(0);
    expect(await listKeys()).toEqual([]);
  });

  it("refuses before it deletes anything if Redis strings or hashes match, until --strings says what to do", async () => {
    const values = ["s:a1", "s:a2", "s:b", "t:a1"].map((key) => ({ key, value: "9.5" }));
    await cluster.client.copySmallValues([...values, { key: "s:a3", value: [["field", "text"]] }], false);
    await cluster.client.batch(["s:a4", "s:c"].map((key) => ({ key })));
    const deleted = async (options: string) =>
      JSON.parse((await run(`delete ${options} --yes --json`)).out).deleted;
    expect(await deleted("--prefix s:c")).toBe(1);
    expect(await run("delete --prefix s: --match *a? --yes")).toMatchObject({
      exitCode: 1,
      error: expect.toBeMessage("delete: strings", "3 keys", "s:a1", "--strings"),
    });
    expect(await deleted("--prefix s: --strings keep")).toBe(1);
    expect(await deleted("--prefix s: --match *a? --strings delete")).toBe(3);
    expect((await cluster.client.smallValueKeys("", undefined)).keys).toMatchObject([
      { key: "s:b" },
      { key: "t:a1" },
    ]);
  });

  it("deletes even if the token may not list the policies", async () => {
    await cluster.client.policies.delete("tokens");
    cluster.intercept = async (line, send) => (/policies|sum/.test(line) ? refusal("NOT_ALLOWED") : send());
    const { exitCode, out } = await run("delete --prefix tokens: --yes --json");
    expect([exitCode, JSON.parse(out)]).toEqual([0, { matching: 2, deleted: 2 }]);
  });
});
