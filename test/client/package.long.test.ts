/**
 * The package `raftally-client`, installed without a registry into an empty project. It runs on the project's Node.js,
 * on the system's Node.js, which may be as old as version 20, and in Chromium.
 */

import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { build } from "vite";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { serveApi } from "../../src/api/index.ts";
import * as source from "../../src/client/index.ts";
import { makeBench } from "../api/kits/kit.ts";
import { requires } from "../support/capability.ts";
import { Authority } from "../support/certificates.ts";
import { launch } from "../support/chromium.ts";

const ROOT = join(import.meta.dirname, "../..");

let directory: string;
let project: string;
let cluster: ProcessCluster;

/** Returns the standard output. @throws {Error} with all output if the program fails. */
async function run(cwd: string, command: string, ...args: readonly string[]): Promise<string> {
  try {
    return (await promisify(execFile)(command, args, { cwd })).stdout;
  } catch (error) {
    const { message, stdout } = error as Error & { stdout: string };
    throw new Error(`${message}\n${stdout}`);
  }
}

function write(folder: string, name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return name;
}

function readVersion(folder: string): string {
  return (JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) as { version: string }).version;
}

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), "raftally-client-"));
  project = mkdtempSync(join(directory, "project-"));
  await run(ROOT, "npm", "run", "pack:client", "--", "--pack-destination", directory);
  write(project, "package.json", '{"private":true}');
  const tarball = join(directory, `raftally-client-${readVersion(ROOT)}.tgz`);
  const cache = join(directory, "empty-cache");
  await run(project, "npm", "install", "--offline", "--cache", cache, "--no-audit", "--no-fund", tarball);
  cluster = await ProcessCluster.start();
});

afterAll(async () => {
  await cluster?.stop();
  rmSync(directory, { recursive: true });
});

/** The source of a function that uses the client with keys that start with `p`. It returns {@link EXPECTED}. */
const USE = `async function use({ RaftallyClient, Refused, fetchRateLimit }, urls, p) {
  const client = new RaftallyClient({ urls, timeoutMs: 60_000 });
  // This key resembles a long number in JSON, which needs the general parser.
  const large = await client.increment(p + ":1234567890123456,", 2n ** 63n - 1n);
  const limits = [];
  for (let call = 0; call < 2; call++) limits.push(await client.limit(p + ":calls", { max: 1, window: "1h" }));
  const error = await client.increment(p + ":stock", { by: -1, min: 0 }).catch((error) => error);
  const counting = new RaftallyClient({ urls, timeoutMs: 60_000, exactlyOnce: "sessions" }).combining();
  const [combined] = await Promise.all([counting.increment(p + ":views"), counting.increment(p + ":views", 2)]);
  await counting[Symbol.asyncDispose]();
  let watched;
  for await (const event of client.watch({ key: p + ":likes" })) {
    if (event.kind === "open") await client.increment(p + ":likes", 5);
    else { watched = event.value; break; }
  }
  await client.policies.put("web", { max: 1, window: "1h", algorithm: "sliding" });
  const handle = fetchRateLimit(client, { policy: "web", subject: () => p, timeoutMs: 60_000 }, () => new Response());
  const [served, refused] = [await handle(new Request(urls[0])), await handle(new Request(urls[0]))];
  const web = [served.status, refused.status, refused.headers.get("RateLimit-Policy")];
  return [large.value, limits[0].allowed, limits[1].allowed, error instanceof Refused, combined.value, watched, ...web].join(" ");
}`;
const EXPECTED = '9223372036854775807 true false true 3 5 200 429 "web";q=1;w=3600';

it("raftally-client installs without any dependency", () => {
  const names = readdirSync(join(project, "node_modules")).filter((name) => !name.startsWith("."));
  expect(names).toEqual(["raftally-client"]);
});

describe("the installed raftally-client", () => {
  it.each([
    ["import", "use.mjs", 'import * as library from "raftally-client";'],
    ["require", "use.cjs", 'const library = require("raftally-client");'],
    ["the CommonJS build", "use.cjs", 'const library = require("./node_modules/raftally-client/index.cjs");'],
  ])(
    "has all exports, and increments, limits and watches at a real cluster, when it is loaded through %s",
    async (how, name, load) => {
      const call = `use(library, ${JSON.stringify([cluster.urls, how]).slice(1, -1)})`;
      const program = `${load}\n${USE}\nconsole.log(Object.keys(library).sort().join());\n${call}.then(console.log);`;
      const printed = await run(project, process.execPath, write(project, name, program));
      expect(printed).toBe(`${Object.keys(source).sort().join()}\n${EXPECTED}\n`);
    },
  );

  it("rate-limits the requests of Express and of Hono", async () => {
    const copy = mkdtempSync(join(directory, "frameworks-"));
    cpSync(project, copy, { recursive: true });
    for (const name of ["express", "hono"])
      symlinkSync(join(ROOT, "node_modules", name), join(copy, "node_modules", name));
    const program = `import { once } from "node:events";
      import express from "express";
      import { Hono } from "hono";
      import { honoRateLimit, nodeRateLimit, RaftallyClient } from "raftally-client";
      const client = new RaftallyClient({ urls: ${JSON.stringify(cluster.urls)}, timeoutMs: 60_000 });
      await client.policies.put("frameworks", { max: 2, window: "1h" });
      const options = { policy: "frameworks", subject: () => process.execPath, timeoutMs: 60_000 };
      const hono = new Hono().use(honoRateLimit(client, options)).get("/", (c) => c.text("ok"));
      const app = express().use(nodeRateLimit(client, options), (_, response) => response.send("ok"));
      const server = app.listen(0, "127.0.0.1");
      await once(server, "listening");
      for (let round = 0; round < 2; round++)
        console.log([await fetch("http://127.0.0.1:" + server.address().port), await hono.request("/")].map((r) => r.status).join());
      server.close();
      server.closeAllConnections();`;
    expect(await run(copy, process.execPath, write(copy, "frameworks.mjs", program))).toBe(
      "200,200\n429,429\n",
    );
  });

  it("trusts a private certificate authority if undici is installed, and otherwise says to install it", async () => {
    const authority = new Authority();
    const tls = { certificate: { ...authority.issue({}), expiresMs: 0 }, only: true };
    const server = await serveApi(makeBench().api, { host: "127.0.0.1", port: 0, tls });
    onTestFinished(() => server.close(0));
    const options = { urls: [`https://localhost:${server.port}`], ca: authority.cert, discoverMs: 0 };
    const copy = mkdtempSync(join(directory, "https-"));
    cpSync(project, copy, { recursive: true });
    const program = `import { RaftallyClient } from "raftally-client";
      await new RaftallyClient(${JSON.stringify(options)}).increment("k").then(
        ({ value }) => console.log(String(value)),
        (error) => console.log(error.name, String(error.attempts.length), error.message),
      );`;
    write(copy, "https.mjs", program);
    expect(await run(copy, process.execPath, "https.mjs")).toMatch(/^Unavailable 1 .*npm install undici/);
    symlinkSync(join(ROOT, "node_modules/undici"), join(copy, "node_modules/undici"));
    expect(await run(copy, process.execPath, "https.mjs")).toBe("1\n");
  });
});

it("the example in the installed client's README runs against a cluster and prints the expected values", async () => {
  const readme = readFileSync(join(project, "node_modules/raftally-client/README.md"), "utf8");
  const example = /```js\n(.*?)```/s.exec(readme)?.[1] ?? "";
  const program = example.replace(/urls: \[.*?\]/, `urls: ${JSON.stringify(cluster.urls)}`);
  expect(program).not.toBe(example);
  const printed = await run(project, process.execPath, write(project, "readme.mjs", program));
  expect(printed).toBe("1n true 99n 0\n");
});

const TYPED = `import { type LimitResult, RaftallyClient } from "raftally-client";
const client = new RaftallyClient({ urls: [] });
export const result: Promise<LimitResult> = client.limit([{ key: "k", max: 1, per: "day" }]);
export const wrong: Promise<number> = client.increment("k").then(({ value }) => value);
`;

it.each([
  ["without any other package", { module: "Node16", lib: ["ES2022", "DOM"], types: [] }],
  ["for a bundler", { module: "Preserve", lib: ["ES2022", "DOM"], types: [] }],
  [
    "with Node's types instead of the browser's",
    { module: "NodeNext", lib: ["ES2022"], types: ["node"], typeRoots: [join(ROOT, "node_modules/@types")] },
  ],
])("has types that compile as ESM and as CommonJS, %s", async (_name, options) => {
  const files = ["typed.mts", "typed.cts"].map((name) => write(project, name, TYPED));
  const compilerOptions = { strict: true, noEmit: true, skipLibCheck: false, target: "ES2022", ...options };
  write(project, "tsconfig.json", JSON.stringify({ compilerOptions, files }));
  const printed = await run(project, join(ROOT, "node_modules/.bin/tsc")).catch(String);
  expect(printed.match(/^.*error TS\d+/gm)?.sort()).toEqual([
    "typed.cts(4,14): error TS2322",
    "typed.mts(4,14): error TS2322",
  ]);
});

/** `Results` is the union of the results of an object's methods, including the items of its streams. */
const PRINTED = `import { type Combining, type NodeClient, printExact, RaftallyClient, type Reservation } from "raftally-client";
type Result<T> = T extends AsyncIterable<infer Item> ? Item : Awaited<T>;
type Results<T> = { [Name in keyof T]: T[Name] extends (...args: never[]) => infer R ? Result<R> : never }[keyof T];
type Parts = { [Name in keyof RaftallyClient]: Results<RaftallyClient[Name]> }[keyof RaftallyClient];
declare const result: Results<RaftallyClient> | Parts | Results<NodeClient> | Results<Combining> | Results<Reservation>;
const client = new RaftallyClient({ urls: [] });
printExact(result);
printExact(await client.increment("a"));
printExact(await client.usage.record({ policy: "a", subject: "b", event: "c" }));
// An error here shows that the union is neither any nor never.
export const wrong: number = result;
`;

it("the client's types allow the result of every method as the argument of printExact, its JSON printer", async () => {
  const files = [write(project, "printed.mts", PRINTED)];
  const compilerOptions = { strict: true, noEmit: true, target: "ES2022", module: "NodeNext", types: [] };
  write(project, "tsconfig.json", JSON.stringify({ compilerOptions, files }));
  const printed = await run(project, join(ROOT, "node_modules/.bin/tsc")).catch(String);
  expect(printed.match(/^.*error TS\d+/gm)).toEqual(["printed.mts(11,14): error TS2322"]);
});

it("increments, limits and watches from Chromium after Vite has bundled and minified the client without warnings", async (context) => {
  requires(context, "chromium");
  const entry = `import * as library from "raftally-client";\n${USE}\nglobalThis.use = (urls) => use(library, urls, "page");`;
  const warnings: string[] = [];
  await build({
    root: project,
    configFile: false,
    logLevel: "silent",
    build: {
      rolldownOptions: {
        input: join(project, write(project, "page.mjs", entry)),
        output: { entryFileNames: "page.js" },
        onwarn: ({ message }) => void warnings.push(message),
      },
    },
  });
  expect(warnings).toEqual([]);
  const browser = await launch();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.route("**/page.js", (route) => route.fulfill({ path: join(project, "dist/page.js") }));
  await page.goto(`${cluster.urls[0]}/livez`);
  const printed = await page.evaluate(`import("/page.js").then(() => use(${JSON.stringify(cluster.urls)}))`);
  expect(printed).toBe(EXPECTED);
});
