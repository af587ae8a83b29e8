/** `raftally serve` as a process of its own. */

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { freePortRange, type Running, type StartOptions } from "../../../chaos/index.ts";
import { requires } from "../../support/capability.ts";
import { run, start } from "../processes.ts";

let directory = "";
let port = 0;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "raftally-serve-"));
  port = await freePortRange(2);
});
afterEach(() => rmSync(directory, { recursive: true, maxRetries: 5 }));

const data = (): string => join(directory, "n1");
const url = (): string => `http://127.0.0.1:${port}`;

function flags(): string[] {
  const listen = ["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + 100}`];
  return ["serve", "--id", "n1", "--cluster-id", "c", "--data", data(), ...listen];
}

const founding = (): string[] => [...flags(), "--new-cluster"];

/** A node on its own, once it takes part. */
async function ready(options: StartOptions = {}): Promise<Running> {
  const node = start(existsSync(data()) ? flags() : founding(), options);
  await node.until(/"msg":"ready"/);
  return node;
}

async function stop(node: Running): Promise<void> {
  node.child.kill("SIGTERM");
  expect((await node.ended).exitCode).toBe(0);
}

describe("raftally serve", () => {
  it("logs JSON lines, exits with 0 on SIGTERM, and keeps its counters after a restart", async () => {
    const first = await ready();
    const incremented = await run(["incr", "k", "--by", "9223372036854775807", "--url", url()]);
    expect(incremented.out).toBe("9223372036854775807\n");
    await stop(first);
    const lines = first.text().trim().split("\n");
    const messages = lines.map((line) => JSON.parse(line) as { level: string; node: string; msg: string });
    expect(messages.map(({ msg }) => msg)).toEqual(expect.arrayContaining(["ready", "stopping", "stopped"]));
    expect(new Set(messages.map(({ node }) => node))).toEqual(new Set(["n1"]));

    const second = await ready();
    expect((await run(["get", "k", "--url", url()])).out).toBe("9223372036854775807\n");
    await stop(second);
  });

  it("sizes the counter cache from the memory limit, unless --cache-mb sets it", async () => {
    const probe = `
      import { writeSync } from "node:fs";
      import { workerData } from "node:worker_threads";
      if (workerData?.initial) writeSync(1, "cache " + workerData.cacheBytes / 2 ** 20 + " MiB\\n");`;
    const node = ["--import", `data:text/javascript,${encodeURIComponent(probe)}`];
    for (const [more, env, expected] of [
      [["--memory-mb", "1024"], {}, 128],
      [[], { RAFTALLY_MEMORY_MB: "256" }, 16],
      [[], { RAFTALLY_CACHE_MB: "24" }, 24],
      [["--cache-mb", "48"], { RAFTALLY_CACHE_MB: "24" }, 48],
    ] as const) {
      const running = start([...founding(), ...more], { node, env });
      await running.until(/"msg":"ready"/);
      await stop(running);
      expect(running.text()).toContain(`cache ${expected} MiB`);
    }
  });

  it("is live but not ready while it waits for the other members, and stops cleanly in that state", async () => {
    const members = [
      `n1=127.0.0.1:${port + 100}@${url()}`,
      `n2=127.0.0.1:${port + 101}@http://127.0.0.1:${port + 1}`,
    ].join(",");
    const node = start([...flags(), "--members", members]);
    await node.until(/waiting for n2/);
    expect((await run(["health", "--live", "--url", url()])).exitCode).toBe(0);
    const readiness = await run(["health", "--url", url()]);
    expect(readiness.exitCode).toBe(1);
    expect(/^\[-\]started .*/m.exec(readiness.error)?.[0]).toBeMessage("not started");
    await stop(node);
  });

  it("exits with 2 and a one-sentence error if its HTTP port is in use, and creates no data directory", async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
    try {
      expect(await run(founding())).toEqual({
        exitCode: 2,
        signal: undefined,
        out: "",
        error: expect.toBeMessage("port in use", `127.0.0.1:${port}`),
      });
      expect(existsSync(data())).toBe(false);
    } finally {
      server.close();
    }
  });

  it("exits with 2 and a one-sentence error if its peer port is in use", async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(port + 100, "127.0.0.1", resolve));
    try {
      const { exitCode, error } = await run(founding());
      expect(exitCode).toBe(2);
      expect(error).toMatch(new RegExp(`^raftally: .*${port + 100}.*\n$`));
    } finally {
      server.close();
    }
  });

  it("exits with 2 and a one-sentence error if its port for health probes is in use", async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(port + 1, "127.0.0.1", resolve));
    try {
      const { exitCode, error } = await run([...founding(), "--listen-probes", `127.0.0.1:${port + 1}`]);
      expect(exitCode).toBe(2);
      expect(error).toBeMessage("port in use", `127.0.0.1:${port + 1}`);
    } finally {
      server.close();
    }
  });

  it.each(["--listen", "--listen-peer", "--listen-redis", "--listen-probes"])(
    "exits with 1 and a one-sentence error if the machine lacks the address of %s",
    async (flag) => {
      const missing = `192.0.2.1:${port + 1}`;
      const others = founding().filter((word, at, words) => word !== flag && words[at - 1] !== flag);
      const env = { RAFTALLY_SECRET: "a secret of this test alone" };
      const { exitCode, error } = await run([...others, flag, missing], { env });
      expect(error).toMatch(new RegExp(`^raftally: .*${missing}.*\n$`));
      expect(exitCode).toBe(1);
    },
  );

  it("under the supervisor of raftally dev, exits with 1 for a missing address and with 2 for a port in use", async () => {
    const dev = ["dev", "--port", String(port), "--control-port", "0", "--listen-redis"];
    for (const [address, exitCode] of [
      [`192.0.2.1:${port}`, 1],
      [`127.0.0.1:${port}`, 2],
    ] as const)
      expect(await run([...dev, address])).toMatchObject({
        exitCode,
        error: expect.stringContaining(address),
      });
  });

  it("exits with 0 when stopped, even if a health probe holds its connection open", async () => {
    const node = start([...founding(), "--listen-probes", `127.0.0.1:${port + 1}`]);
    await node.until(/"msg":"ready"/);
    const probe = connect(port + 1, "127.0.0.1");
    await once(probe, "connect");
    await stop(node);
    probe.destroy();
  });

  it("exits with 2 and a one-sentence error if its data directory cannot be created", async () => {
    const file = join(directory, "file");
    writeFileSync(file, "");
    const { exitCode, error } = await run([
      ...founding().filter((word) => word !== "--data" && word !== data()),
      "--data",
      join(file, "n1"),
    ]);
    expect(exitCode).toBe(2);
    expect(error).toBeMessage("unwritable directory", join(file, "n1"));
  });

  it("refuses a data directory that another process uses", async () => {
    const node = await ready();
    const other = flags().map((word) =>
      word.replace(String(port), String(port + 1)).replace(String(port + 100), String(port + 101)),
    );
    const { exitCode, error } = await run(other);
    expect(exitCode).toBe(2);
    expect(error).toMatch(/^raftally: .*in use.*\n$/);
    await stop(node);
  });

  it("refuses to bootstrap a one-node cluster in an empty or wiped directory without --new-cluster", async () => {
    const own = ["--members", `n1=127.0.0.1:${port + 100}@${url()}`];
    const unheardOf = await run(flags());
    expect([unheardOf.exitCode, unheardOf.error]).toEqual([
      2,
      expect.toBeMessage("empty directory", data(), "--new-cluster", "--join", "n1"),
    ]);
    expect(existsSync(data())).toBe(false);

    await stop(await ready());
    await stop(await ready());
    rmSync(data(), { recursive: true });
    for (const line of [flags(), [...flags(), ...own]]) {
      const { exitCode, error } = await run(line);
      expect([exitCode, error]).toEqual([
        2,
        expect.toBeMessage("empty directory", data(), "--new-cluster", "--join", "n1"),
      ]);
      expect(existsSync(data())).toBe(false);
    }
  });

  it("ignores --new-cluster with a warning if the directory already has data", async () => {
    await stop(await ready());
    const again = start(founding());
    await again.until(/--new-cluster was ignored/);
    await again.until(/"msg":"ready"/);
    await stop(again);
  });

  it("exits with 1 and logs a fatal line after an uncaught exception", async () => {
    const code = 'process.on("SIGUSR2", () => { throw new Error("something broke") })';
    const node = await ready({ node: ["--import", `data:text/javascript,${encodeURIComponent(code)}`] });
    node.child.kill("SIGUSR2");
    const ended = await node.ended;
    expect(ended.exitCode).toBe(1);
    const last = JSON.parse(ended.out.trim().split("\n").at(-1) ?? "") as { level: string; msg: string };
    expect(last).toMatchObject({ level: "fatal", msg: "something broke" });
  });
});

describe("raftally serve with a thread that is stuck in a system call", () => {
  /** Opening a FIFO blocks until it has a writer. SIGUSR2 crashes the node. */
  async function stuck(
    thread: "worker" | "pool",
    stopTimeout: string,
    under: readonly string[] = [],
  ): Promise<Running> {
    const fifo = join(directory, "fifo");
    execFileSync("mkfifo", [fifo]);
    const open = `fs.writeSync(2, "blocking"); fs.open${thread === "worker" ? "Sync" : ""}(${JSON.stringify(fifo)}, "r", 0o600, () => {})`;
    const code = `
      import fs from "node:fs";
      import { isMainThread, Worker } from "node:worker_threads";
      if (isMainThread) {
        process.on("SIGUSR2", () => { throw new Error("something broke") });
        ${thread === "worker" ? `new Worker(${JSON.stringify(`const fs = require("fs"); ${open}`)}, { eval: true, execArgv: [] })` : open};
      }`;
    const node = start([...founding(), "--stop-timeout", stopTimeout], {
      node: ["--import", `data:text/javascript,${encodeURIComponent(code)}`],
      under,
    });
    await node.until(/blocking/);
    await node.until(/"msg":"ready"/);
    return node;
  }

  async function ending(node: Running): Promise<object> {
    const { exitCode, signal, out } = await node.ended;
    return { exitCode, signal, last: JSON.parse(out.trim().split("\n").at(-1) ?? "") };
  }

  it("logs the stop timeout and sends itself SIGKILL if it cannot stop in time after SIGTERM", async () => {
    const node = await stuck("worker", "500ms");
    node.child.kill("SIGTERM");
    expect(await ending(node)).toMatchObject({ signal: "SIGKILL", last: { stopTimeout: 500 } });
  });

  it("exits with 137 when the stop timeout expires after SIGTERM, if it runs as PID 1", async (context) => {
    requires(context, "namespaces");
    const node = await stuck("worker", "500ms", ["unshare", "--pid", "--fork", "--kill-child"]);
    const { pid } = node.child;
    process.kill(Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"), 10), "SIGTERM");
    expect(await ending(node)).toMatchObject({ exitCode: 137, last: { stopTimeout: 500 } });
  });

  it.each(["worker", "pool"] as const)(
    "exits with 1 after an uncaught exception, without waiting for the stuck %s thread",
    async (thread) => {
      const node = await stuck(thread, "300s");
      node.child.kill("SIGUSR2");
      expect(await ending(node)).toMatchObject({ exitCode: 1, last: { level: "fatal" } });
    },
  );

  it("exits with 1, without waiting for the stop timeout, if it gets both SIGTERM and SIGINT after it has detected the stuck thread", async () => {
    const fifo = JSON.stringify(join(directory, "fifo"));
    const code = `
      import fs from "node:fs";
      import { workerData } from "node:worker_threads";
      if (workerData?.threadIndex === 0) setInterval(() => fs.existsSync(${fifo}) && fs.openSync(${fifo}), 10);`;
    const node = start([...founding(), "--stop-timeout", "300s"], {
      node: ["--import", `data:text/javascript,${encodeURIComponent(code)}`],
    });
    await node.until(/"msg":"ready"/);
    execFileSync("mkfifo", [JSON.parse(fifo)]);
    await node.until(/"event":"health"/);
    node.child.kill("SIGTERM");
    node.child.kill("SIGINT");
    expect(await ending(node)).toMatchObject({ exitCode: 1, last: { signal: expect.any(String) } });
  });
});
