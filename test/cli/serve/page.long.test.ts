import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { buildPageIfOutdated, hasPage, pageOptions } from "../../../src/cli/serve/page.ts";

const REPOSITORY = join(import.meta.dirname, "../../..");

let root = "";
let said: string[] = [];
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "raftally-page-"));
  said = [];
});
afterEach(() => rmSync(root, { recursive: true }));

function build(): Promise<void> {
  return buildPageIfOutdated((sentence) => said.push(sentence), root);
}

/** The repository as it was cloned and installed: with nothing built. */
function clone(): void {
  for (const name of ["node_modules", "src", "package.json", "vite.config.ts"]) {
    symlinkSync(join(REPOSITORY, name), join(root, name));
  }
}

describe("the dashboard build at startup", () => {
  it("is created if it is missing, and two concurrent builds leave no temporary files", async () => {
    clone();
    expect(hasPage(root)).toBe(false);
    await Promise.all([build(), build()]);
    expect(hasPage(root)).toBe(true);
    expect(said).toEqual([]);
    expect(readdirSync(join(root, "dist"))).toEqual(["dashboard"]);
    expect(readFileSync(join(root, "dist/dashboard/index.html"), "utf8")).toContain(
      "<title>Raftally</title>",
    );
    expect(readdirSync(join(root, "dist/dashboard/assets")).some((name) => name.endsWith(".js.br"))).toBe(
      true,
    );
  }, 180_000);

  it("is kept if it is newer than its sources", async () => {
    clone();
    mkdirSync(join(root, "dist/dashboard"), { recursive: true });
    writeFileSync(join(root, "dist/dashboard/index.html"), "of before");
    await build();
    expect(readFileSync(join(root, "dist/dashboard/index.html"), "utf8")).toBe("of before");
  });

  it("is rebuilt if it is older than its sources, as after a git pull, and dist keeps its permissions", async () => {
    clone();
    const index = join(root, "dist/dashboard/index.html");
    mkdirSync(join(root, "dist/dashboard"), { recursive: true });
    writeFileSync(index, "of before");
    utimesSync(index, new Date(0), new Date(0));
    chmodSync(join(root, "dist"), 0o2775);
    await build();
    expect(statSync(join(root, "dist")).mode & 0o7777).toBe(0o2775);
    expect(said).toEqual([]);
    expect(readFileSync(index, "utf8")).toContain("<title>Raftally</title>");
    expect(readdirSync(join(root, "dist"))).toEqual(["dashboard"]);
  }, 180_000);

  it("is skipped with a warning if Vite is not installed", async () => {
    writeFileSync(join(root, "vite.config.ts"), "");
    await build();
    expect(said).toEqual([expect.toBeMessage("dashboard: no vite")]);
  });

  it("warns with the cause if it fails, and leaves no partial output", async () => {
    clone();
    rmSync(join(root, "vite.config.ts"));
    writeFileSync(join(root, "vite.config.ts"), "throw new Error('no such luck');");
    await build();
    expect(said).toHaveLength(1);
    expect(said[0]).toMatch(/^the dashboard is unavailable: the build failed \(.*no such luck/);
    expect(existsSync(join(root, "dist/dashboard"))).toBe(false);
  }, 180_000);

  it("is not attempted in an installed package, which ships the dashboard", async () => {
    await build();
    expect(said).toEqual([]);
    expect(readdirSync(root)).toEqual([]);
  });
});

describe("the settings with which a node serves the dashboard", () => {
  it("name dist/dashboard as the directory of the dashboard's files", () => {
    expect(pageOptions({}, "127.0.0.1", expect.unreachable)).toEqual({
      directory: join(REPOSITORY, "dist/dashboard"),
      beyondLoopback: false,
    });
  });

  it("mark the node as reachable beyond loopback if it listens on 0.0.0.0, but not on localhost", () => {
    expect(pageOptions({}, "0.0.0.0", expect.unreachable).beyondLoopback).toBe(true);
    expect(pageOptions({}, "localhost", expect.unreachable).beyondLoopback).toBe(false);
  });

  it("include the URL and token of the local cluster's fault injection server if both environment variables are set", () => {
    const environment = { RAFTALLY_CONTROL_URL: "http://127.0.0.1:4200", RAFTALLY_CONTROL_TOKEN: "secret" };
    expect(pageOptions(environment, "127.0.0.1", expect.unreachable).control).toEqual({
      url: "http://127.0.0.1:4200",
      token: "secret",
    });
  });

  it.each([
    ["a URL but no token", { RAFTALLY_CONTROL_URL: "http://127.0.0.1:4200" }],
    ["a token but no URL", { RAFTALLY_CONTROL_TOKEN: "secret" }],
    ["an invalid URL", { RAFTALLY_CONTROL_URL: "nonsense", RAFTALLY_CONTROL_TOKEN: "secret" }],
  ])(
    "omit the local cluster's fault injection server if its environment variables have %s",
    (_, environment) => {
      expect(pageOptions(environment, "127.0.0.1", expect.unreachable).control).toBeUndefined();
    },
  );
});
