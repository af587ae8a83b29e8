/** The program as a process: versions of Node.js, exit codes, and where it prints. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { freePortRange, SOURCE_EXECUTABLE } from "../../chaos/index.ts";
import { deadUrl } from "../client/fake-node.ts";
import { run } from "./processes.ts";

let directory = "";
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), "raftally-program-"));
});
afterAll(() => rmSync(directory, { recursive: true }));

const manifest = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8")) as {
  readonly version: string;
  readonly engines: { readonly node: string };
};

/** Makes the process believe that it runs on another version of Node.js. */
function pretend(version: string): readonly string[] {
  const code = `Object.defineProperty(process.versions, "node", { value: "${version}" })`;
  return ["--import", `data:text/javascript,${encodeURIComponent(code)}`];
}

describe("the executable", () => {
  it.each(["12.22.12", "24.24.0", "26.0.0"])(
    "exits with 1 and names the minimum version when it is started on Node.js %s, which is too old",
    async (version) => {
      const ended = await run(["--version"], { executable: SOURCE_EXECUTABLE, node: pretend(version) });
      expect(ended).toEqual({
        exitCode: 1,
        signal: undefined,
        out: "",
        error: expect.stringMatching(`^raftally needs Node.js 26.1 .* ${version}\\.\n$`),
      });
    },
  );

  it.each(["26.1.0", "27.0.0", "100.1.0"])(
    "passes its Node.js version check, and prints --version, on Node.js %s",
    async (version) => {
      expect(
        (await run(["--version"], { executable: SOURCE_EXECUTABLE, node: pretend(version) })).out,
      ).toContain(`(Node.js ${version})`);
    },
  );

  it("requires the same minimum Node.js version as package.json", () => {
    expect(manifest.engines.node).toBe(">=26.1");
    expect(readFileSync(SOURCE_EXECUTABLE, "utf8")).toContain("const NEEDED = [26, 1];");
  });

  it.each([
    [
      "an older C library",
      `process.dlopen = () => { throw new Error("libc.so.6: version 'GLIBC_2.34' not found") }`,
    ],
    ["Windows", `Object.defineProperty(process, "platform", { value: "win32" })`],
  ])("refuses to serve on a system with %s, with exit code 2", async (_name, code) => {
    const node = ["--import", `data:text/javascript,${encodeURIComponent(code)}`];
    const port = await freePortRange(1);
    const listen = ["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + 100}`];
    const data = join(directory, "unsupported");
    const args = ["--id", "n1", "--cluster-id", "c", "--new-cluster", "--data", data, ...listen];
    const ended = await run(["serve", ...args], { node });
    expect(ended).toMatchObject({ exitCode: 2 });
    expect(ended.error).toBeMessage("serve: unsupported system", "2.34", /(?<=cannot run).*(?=\. Use)/);
  });

  it("prints its own version and the Node.js version for --version, and exits with 0", async () => {
    const { out, exitCode } = await run(["--version"]);
    expect(out).toBe(`raftally ${manifest.version} (Node.js ${process.versions.node})\n`);
    expect(exitCode).toBe(0);
  });

  it("prints --help to stdout with exit code 0, and an unknown command's error to stderr with exit code 2", async () => {
    const help = await run(["--help"]);
    expect([help.exitCode, help.error]).toEqual([0, ""]);
    const refused = await run(["clutser"]);
    expect(refused).toEqual({
      exitCode: 2,
      signal: undefined,
      out: "",
      error: expect.toBeMessage("unknown command", "clutser", "try: raftally cluster"),
    });
  });

  it("warns about an unknown RAFTALLY_ variable, and suggests the closest name", async () => {
    const ended = await run(["get", "k", "--timeout", "10ms", "--url", await deadUrl()], {
      env: { RAFTALLY_ULR: "http://127.0.0.1:4001" },
    });
    expect(ended.error).toContain(
      "warning: unknown variable RAFTALLY_ULR is ignored; did you mean RAFTALLY_URL?",
    );
  });
});

/** Each in a process of its own: one sentence, exit code 2, and no stack trace. */
describe("the program refuses to start, with exit code 2 and no stack trace,", () => {
  async function refused(
    argv: readonly string[],
    env: Readonly<Record<string, string>> = {},
  ): Promise<string> {
    const { exitCode, error } = await run(argv, { env });
    expect(error).not.toMatch(/^\s+at /m);
    expect(error.split("\n")[0]).toMatch(/^raftally: /);
    expect(exitCode).toBe(2);
    return error;
  }

  it("if serve has no node ID", async () => {
    expect(await refused(["serve"])).toBeMessage("serve: no ID", "--id");
  });

  it("if serve listens for peers beyond loopback without a secret", async () => {
    const line = "serve --id n1 --cluster-id c --listen-peer 0.0.0.0:4100 --members n1=h:1@http://h:2";
    expect(await refused(line.split(" "))).toBeMessage("serve: no secret", "0.0.0.0:4100");
  });

  it("if the data directory of a local cluster cannot be created", async () => {
    const file = join(directory, "file");
    writeFileSync(file, "");
    const port = await freePortRange(3);
    expect(await refused(["cluster", "--port", String(port), "--data", join(file, "below")])).toBeMessage(
      "cluster: unwritable directory",
      join(file, "below"),
    );
  });

  it("if a port of a local cluster is in use", async () => {
    const port = await freePortRange(3);
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(port + 101, "127.0.0.1", resolve));
    try {
      const data = join(directory, "busy");
      expect(await refused(["cluster", "--port", String(port), "--data", data])).toBeMessage(
        "cluster: port in use",
        port + 101,
      );
    } finally {
      server.close();
    }
  });

  it("if a newer version created the local cluster", async () => {
    writeFileSync(join(directory, "cluster.json"), '{"format":99}');
    expect(await refused(["cluster", "--data", directory])).toBeMessage("cluster: newer format", 99);
  });
});
