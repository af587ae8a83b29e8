/** The package as npm would publish it, and from a git URL, installed in other places. Needs the registry, or a warm npm cache. */

import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, it, onTestFinished, type TestContext } from "vitest";
import { freePortRange } from "../../chaos/index.ts";
import { deadUrl } from "../client/fake-node.ts";
import { blocksOf } from "../repo/docs/blocks.ts";
import { findManualProblems } from "../repo/docs/crawl.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

interface Ran {
  readonly exitCode: number;
  readonly text: string;
}

function run(command: string, args: readonly string[], cwd: string): Promise<Ran> {
  return new Promise((resolve) => {
    // The program speaks of variables of its own name that it does not know, such as those of these tests.
    const env = Object.fromEntries(
      Object.entries(process.env).filter(([name]) => !name.startsWith("RAFTALLY_")),
    );
    execFile(command, [...args], { cwd, env }, (error, out, err) => {
      const code = error === null ? 0 : typeof error.code === "number" ? error.code : 1;
      resolve({ exitCode: code, text: out + err });
    });
  });
}

const FLAGS = ["--omit=dev", "--prefer-offline", "--no-audit", "--no-fund"];

let directory = "";
let packed: Ran;
let installed: Ran;
/** Where the package is that came from a git URL, and how that went. */
let cloned = "";
let fromGit: Ran;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), "raftally-package-"));
  packed = await run("npm", ["pack", "--silent", "--pack-destination", directory], ROOT);
  const file = readdirSync(directory).find((name) => name.endsWith(".tgz"));
  writeFileSync(join(directory, "package.json"), '{"name":"elsewhere","private":true,"type":"module"}');
  installed = await run("npm", ["install", ...FLAGS, "--ignore-scripts", `./${file}`], directory);
  cloned = mkdtempSync(join(tmpdir(), "raftally-git-"));
  const url = `git+file://${await commitTree(join(cloned, "origin.git"))}`;
  fromGit = await run("npm", ["install", ...FLAGS, url], cloned);
}, 300_000);

afterAll(() => {
  for (const each of [directory, cloned]) if (each !== "") rmSync(each, { recursive: true });
});

/** Makes a repository of one commit: the files of this checkout as they are, whatever is committed. @returns its path. */
async function commitTree(path: string): Promise<string> {
  const git = async (...args: readonly string[]): Promise<string> => {
    const { exitCode, text } = await run(
      "git",
      ["-c", "user.name=test", "-c", "user.email=test", ...args],
      ROOT,
    );
    if (exitCode !== 0) throw new Error(`git ${args[0]}: ${text}`);
    return text.trim();
  };
  const changed = await git("stash", "create");
  const commit = await git("commit-tree", "-m", "as it is", `${changed === "" ? "HEAD" : changed}^{tree}`);
  await git("init", "--quiet", "--bare", "--initial-branch=main", path);
  await git("push", "--quiet", path, `${commit}:refs/heads/main`);
  return path;
}

/** Nothing here can be tried where npm cannot fetch what the package depends on. */
function needInstall(context: TestContext, which: () => Ran = () => installed): void {
  const ran = which();
  const offline = /ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ECONNRESET|ETIMEDOUT|ENETUNREACH|ENOTCACHED/.test(
    ran.text,
  );
  context.skip(ran.exitCode !== 0 && offline, "the npm registry cannot be reached");
  expect(ran).toMatchObject({ exitCode: 0 });
}

/** Every file of the installed package, with a digest of what it holds. */
function filesIn(place: string): readonly string[] {
  const root = join(place, "node_modules", "raftally");
  const names = readdirSync(root, { recursive: true, encoding: "utf8" }).sort();
  const files = names.filter(
    (name) => !name.startsWith("node_modules") && statSync(join(root, name)).isFile(),
  );
  return files.map(
    (name) =>
      `${createHash("sha256")
        .update(readFileSync(join(root, name)))
        .digest("hex")} ${name}`,
  );
}

/** Counts with the client, from the kind of module that its name says. */
const COUNT = `const client = new RaftallyClient({ urls: process.argv.slice(2), timeoutMs: 30_000 });
  client.increment("k").then(({ value }) => console.log(String(value)));`;

describe.each([
  ["npm pack", () => ({ place: directory, ran: installed })],
  ["a git URL", () => ({ place: cloned, ran: fromGit })],
])("the package from %s", (_name, got) => {
  it("does not install Node.js", (context) => {
    needInstall(context, () => got().ran);
    expect(readFileSync(join(got().place, "package-lock.json"), "utf8")).not.toContain('node_modules/node"');
  });

  it("starts a three-node cluster that counts the increments of ESM and CommonJS clients, before and after its leader is killed", async (context) => {
    needInstall(context, () => got().ran);
    const { place } = got();
    const port = await freePortRange(3);
    const urls = [0, 1, 2].map((at) => `http://127.0.0.1:${port + at}`);
    const env = { PATH: `${dirname(process.execPath)}:${process.env["PATH"]}` };
    const program = join(place, "node_modules", ".bin", "raftally");
    const cluster = spawn(program, ["cluster", "--port", String(port), "--data", "three"], {
      cwd: place,
      env,
    });
    const ended = once(cluster, "close");
    let said = "";
    cluster.stdout.on("data", (text) => (said += text));
    try {
      await expect.poll(() => said).toContain("Stop:");
      writeFileSync(join(place, "count.mjs"), `import { RaftallyClient } from "raftally";\n${COUNT}`);
      writeFileSync(join(place, "count.cjs"), `const { RaftallyClient } = require("raftally");\n${COUNT}`);
      expect(await run(process.execPath, ["count.mjs", ...urls], place)).toEqual({
        exitCode: 0,
        text: "1\n",
      });
      const leader = /^ *n\d +leader .* (\d+)$/m.exec(said)?.[1];
      process.kill(Number(leader), "SIGKILL");
      expect(await run(process.execPath, ["count.cjs", ...urls], place)).toEqual({
        exitCode: 0,
        text: "2\n",
      });
      const survivor = await Promise.any(
        urls.map((url) => fetch(`${url}/docs`, { method: "HEAD" }).then(() => url)),
      );
      expect(await findManualProblems((path) => fetch(`${survivor}${path}`))).toEqual([]);
      for (const [page, text] of [
        ["/docs/reference/api", "/v1/counters/"],
        ["/docs/operations/members", "Replace a node"],
      ] as const) {
        // Read every body: Node's `fetch` throws an uncaught error if the server closes while a large one is unread.
        const bodies = urls.map(async (url) => (await fetch(`${url}${page}`)).text());
        await Promise.allSettled(bodies);
        expect(await Promise.any(bodies)).toContain(text);
      }
    } finally {
      cluster.kill("SIGTERM");
      await ended;
    }
  });
});

describe("a git clone", () => {
  it("runs npx raftally --version from its sources, and creates no dist directory", async () => {
    const clone = join(cloned, "clone");
    await run("git", ["clone", "--quiet", join(cloned, "origin.git"), clone], cloned);
    symlinkSync(join(ROOT, "node_modules"), join(clone, "node_modules"));
    const ran = await run(
      "npx",
      ["--cache", join(cloned, "cache"), "--offline", "raftally", "--version"],
      clone,
    );
    expect(ran).toMatchObject({ exitCode: 0, text: expect.stringMatching(/^raftally \d/m) });
    expect(existsSync(join(clone, "dist"))).toBe(false);
  });
});

describe("the npm tarball", () => {
  it("is built by npm pack, which compiles the sources and exits with 0", () => {
    expect(packed).toMatchObject({ exitCode: 0 });
  });

  it("installs the same files as an install from a git URL", (context) => {
    needInstall(context);
    needInstall(context, () => fromGit);
    expect(filesIn(cloned)).toEqual(filesIn(directory));
  });

  it("once installed, prints its version, and runs raftally serve as far as its option check without a missing module", async (context) => {
    needInstall(context);
    const program = join(directory, "node_modules", "raftally", "bin", "raftally.js");
    const version = await run(process.execPath, [program, "--version"], directory);
    expect(version.text).toMatch(/^raftally \d+\.\d+\.\d+(?:-rc\.\d+)? \(Node\.js /);
    // This loads all of a node: the packed sources, and every package that they import.
    const serve = await run(process.execPath, [program, "serve", "--id", "n1"], directory);
    expect(serve).toMatchObject({ exitCode: 2 });
    expect(serve.text).toContain("--cluster-id (or RAFTALLY_CLUSTER_ID) is required");
  });

  it("contains no TypeScript sources and no tests", async (context) => {
    needInstall(context);
    const names = readdirSync(join(directory, "node_modules", "raftally"), {
      recursive: true,
      encoding: "utf8",
    });
    const own = names.filter((name) => !name.startsWith("node_modules"));
    const sources = own.filter((name) => name.endsWith(".ts") && !name.endsWith(".d.ts"));
    expect(sources.filter((name) => !name.startsWith("examples/"))).toEqual([]);
    expect(own.filter((name) => /\btest\b/.test(name))).toEqual([]);
  });

  it("contains the licenses of the bundled code", (context) => {
    needInstall(context);
    const file = join(directory, "node_modules/raftally/dist/dashboard/THIRD-PARTY-LICENSES.md");
    expect(readFileSync(file, "utf8")).toContain("## preact");
  });

  it("contains every page and image that the README links to", (context) => {
    needInstall(context);
    const root = join(directory, "node_modules", "raftally");
    const text = readFileSync(join(root, "README.md"), "utf8");
    const links = [...text.matchAll(/\]\(([^)#]+)[^)]*\)/g)].map(([, link = ""]) => link);
    const files = links.filter((link) => !link.startsWith("http"));
    expect(files).toContain("docs/README.md");
    expect(files.filter((file) => !existsSync(join(root, file)))).toEqual([]);
  });

  it("exports the client and its error classes to JavaScript", async (context) => {
    needInstall(context);
    const file = join(directory, "use.mjs");
    writeFileSync(
      file,
      `import { RaftallyClient, Unavailable } from "raftally";
       const client = new RaftallyClient({ urls: ["${await deadUrl()}"], timeoutMs: 2_000 });
       const error = await client.increment("k").catch((error) => error);
       console.log(error instanceof Unavailable, error.code);`,
    );
    expect(await run(process.execPath, [file], directory)).toEqual({
      exitCode: 0,
      text: "true UNREACHABLE\n",
    });
  });

  it("runs a node that serves the client's calls and the dashboard", async (context) => {
    needInstall(context);
    const port = await freePortRange(1);
    const program = join(directory, "node_modules", "raftally", "bin", "raftally.js");
    const flags = ["--id", "n1", "--cluster-id", "packed", "--new-cluster", "--founding-wait", "0s"];
    const where = ["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + 100}`];
    const node = spawn(process.execPath, [program, "serve", ...flags, ...where, "--data", "data"], {
      cwd: directory,
      stdio: "ignore",
    });
    onTestFinished(() => void node.kill("SIGKILL"));
    writeFileSync(join(directory, "calls.mjs"), CALLS);
    const ran = await run(process.execPath, ["calls.mjs", `http://127.0.0.1:${port}`], directory);
    expect(ran.text.trim().split("\n")).toEqual([
      "set 5 true",
      "saturated 7 2",
      "refused REVISION_MISMATCH",
      "allocated 1 100",
      "in a session 1 2 3",
      "combined 3 2 p:c true",
      "sum 113 4",
      "selected p:a p:orders",
      "top p:orders",
      "watched open 7",
      "watched change 8",
      "deleted 0",
      "gone true",
    ]);
    const top = await run(
      process.execPath,
      [program, "sum", "p:", "--url", `http://127.0.0.1:${port}`],
      directory,
    );
    expect(top).toEqual({ exitCode: 0, text: "106\n" });
    const page = await fetch(`http://127.0.0.1:${port}/`, { headers: { accept: "text/html" } });
    const script = /src="\.(\/assets\/[^"]+\.js)"/.exec(await page.text())?.[1] ?? "";
    const answer = await fetch(`http://127.0.0.1:${port}${script}`);
    expect(answer.headers.get("content-type")).toBe("text/javascript; charset=utf-8");
    expect(await answer.text()).not.toBe("");
  });

  it("once installed, passes the manual's raftally/testing example under vitest, and that example type-checks", async (context) => {
    needInstall(context);
    const example = blocksOf("docs/how-to/testing.md").find(({ language }) => language === "ts");
    writeFileSync(join(directory, "quota.test.ts"), example?.text ?? "");
    symlinkSync(join(ROOT, "node_modules", "vitest"), join(directory, "node_modules", "vitest"));
    const tool = (name: string): string => join(ROOT, "node_modules", ".bin", name);
    const timeouts = ["--hookTimeout", "120000", "--testTimeout", "120000"];
    expect(await run(tool("vitest"), ["run", "--no-color", ...timeouts], directory)).toMatchObject({
      exitCode: 0,
      text: expect.stringContaining("2 passed"),
    });
    const flags = ["--strict", "--noEmit", "--skipLibCheck", "--module", "NodeNext", "quota.test.ts"];
    expect(await run(tool("tsc"), flags, directory)).toEqual({ exitCode: 0, text: "" });
  });

  it.for([
    ["without the browser's types", { lib: ["ES2023"], types: ["node"] }],
    [
      "with the browser's types and without Node's",
      { lib: ["ES2023", "DOM", "DOM.AsyncIterable"], types: [] },
    ],
    [
      "as a bundler resolves it",
      { lib: ["ES2023", "DOM"], types: [], module: "ESNext", moduleResolution: "bundler" },
    ],
  ] as const)("gives the client's types to TypeScript, %s", async ([_name, options], context) => {
    needInstall(context);
    const project = mkdtempSync(join(directory, "typed-"));
    const compilerOptions = {
      ...{
        strict: true,
        noEmit: true,
        target: "ES2023",
        module: "NodeNext",
        exactOptionalPropertyTypes: true,
      },
      ...{ noUncheckedIndexedAccess: true, verbatimModuleSyntax: true, skipLibCheck: false },
      typeRoots: [join(ROOT, "node_modules", "@types")],
      ...options,
    };
    const config = (name: string): string => {
      const path = join(project, `${name}.json`);
      writeFileSync(path, JSON.stringify({ compilerOptions, files: [`${name}.ts`] }));
      return path;
    };
    writeFileSync(join(project, "package.json"), '{"type":"module"}');
    writeFileSync(join(project, "good.ts"), TYPED);
    writeFileSync(join(project, "wrong.ts"), WRONG);
    const tsc = join(ROOT, "node_modules", ".bin", "tsc");
    expect(await run(tsc, ["-p", config("good")], project)).toEqual({ exitCode: 0, text: "" });
    const refused = await run(tsc, ["-p", config("wrong")], project);
    expect(refused.text).toContain("Type 'bigint' is not assignable to type 'number'");
    expect(refused.text).toContain(`Type '"by value"' is not assignable to type`);
    expect(refused.text).toContain("Property 'value' does not exist on type 'WatchResync'");
    expect(refused.text).toContain("Argument of type '{ by: number; }' is not assignable");
    expect(refused.text.match(/error TS/g)?.length).toBe(4);
  });
});

const HEAD = `import { escapeGlob, OutcomeUnknown, RaftallyClient, Refused } from "raftally";
`;

/** A user's program; says what came of each call. */
const CALLS = `${HEAD}
const urls = [process.argv[2]];
const client = new RaftallyClient({ urls, timeoutMs: 20_000 });
const set = await client.set("p:a", 5, { ifAbsent: true });
console.log("set", String(set.value), set.changed);
const saturated = await client.increment("p:a", { by: 9, max: 7, onLimit: "saturate" });
console.log("saturated", String(saturated.value), String(saturated.applied));
const error = await client.set("p:a", 1, { ifRevision: set.revision }).catch((error) => error);
console.log("refused", error instanceof Refused && error.code);
const { from, to, index } = await client.allocate("p:orders", 100);
console.log("allocated", String(from), String(to));
const sessions = new RaftallyClient({ urls, exactlyOnce: "sessions" });
const values = [];
for (let i = 0; i < 3; i++) values.push((await sessions.increment("p:s")).value);
console.log("in a session", values.join(" "));
const counting = client.combining({ maxKeys: 10 });
const [combined, same] = await Promise.all([counting.increment("p:c"), counting.increment("p:c", 2n)]);
await counting.close();
console.log("combined", String(combined.value), combined.calls, combined.key, same === combined);
const sum = await client.sum({ prefix: "p:", depth: 1, minIndex: index });
console.log("sum", String(sum.sum), sum.groups.length);
const selection = await client.query(["p:a", escapeGlob("p:orders"), "nothing:*"]);
console.log("selected", selection.counters.map(({ key }) => key).sort().join(" "));
const page = await client.list({ match: "p:*", order: "-value", limit: 1 });
console.log("top", page.counters[0].key);
for await (const event of client.watch({ key: "p:a" })) {
  if (event.kind === "open") {
    console.log("watched open", String(event.counter?.value));
    await client.increment("p:a");
  } else if (event.kind === "change") {
    console.log("watched change", String(event.value));
    break;
  }
}
console.log("deleted", String((await client.delete("p:a")).value));
console.log("gone", (await client.get("p:a")) === undefined);
`;

/** What a user's editor should agree with. */
const TYPED = `import {
  type Allocation,
  type Combined,
  type Combining,
  type CombiningOptions,
  escapeGlob,
  OutcomeUnknown,
  RaftallyClient,
  Refused,
  type Sum,
  type WatchEvent,
} from "raftally";

export async function use(signal: AbortSignal): Promise<bigint> {
  const client = new RaftallyClient({ urls: ["http://127.0.0.1:4000"], exactlyOnce: "sessions" });
  const value: bigint = (await client.increment("k", { by: 2n, max: 9, onLimit: "saturate" })).value;
  const { revision } = await client.set("k", 5, { ifAbsent: true, signal });
  await client.delete("k", { ifRevision: revision });
  const range: Allocation = await client.allocate("orders", 100, { max: 10n ** 12n });
  const sum: Sum = await client.sum({ prefix: "k:", depth: 2, minIndex: range.index });
  const groups: bigint[] = sum.groups.map((group) => group.sum);
  const { counters } = await client.query(["k", escapeGlob("a*")], { consistency: "stale" });
  const gathering: CombiningOptions = {
    lingerMs: 5,
    maxPending: 1_000,
    signal,
    onFailure: ({ error, sums }) => console.error(error, sums.map(({ key, by, calls }) => [key, by, calls])),
  };
  const counting: Combining = client.combining(gathering);
  const combined: Combined = await counting.increment("k", 2n);
  groups.push(combined.by, combined.value, BigInt(combined.calls + combined.revision + counting.pending));
  await counting.flush();
  await counting[Symbol.asyncDispose]();
  for await (const counter of client.counters({ match: "k:*", order: "-value" })) groups.push(counter.value);
  const told = (event: WatchEvent): bigint => {
    switch (event.kind) {
      case "open":
        return event.counter?.value ?? 0n;
      case "change":
        return event.value;
      case "resync":
        return BigInt(event.revision);
    }
  };
  for await (const event of client.watch({ prefix: "k:", after: 12, signal })) groups.push(told(event));
  for await (const event of client.clusterEvents({ pictures: 250, signal })) {
    if (event.kind === "picture") groups.push(BigInt(event.picture.status.term));
  }
  try {
    await client.increment("k");
  } catch (error) {
    if (error instanceof OutcomeUnknown && error.place !== undefined) {
      await client.increment("k", {}, { place: error.place });
    } else if (error instanceof Refused) throw new Error(error.code);
  }
  return groups.reduce((a, b) => a + b, value + range.from + BigInt(counters.length));
}
`;

const WRONG = `import { RaftallyClient } from "raftally";

export async function use(): Promise<void> {
  const client = new RaftallyClient({ urls: [] });
  const count: number = (await client.increment("k")).value;
  await client.list({ order: "by value" });
  for await (const event of client.watch()) {
    if (event.kind === "resync") console.log(event.value, count);
  }
  await client.combining().increment("k", { by: 2 });
}
`;
