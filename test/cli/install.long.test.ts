/** Installs in a clone and in a user's project, each reduced to one dependency. Needs the registry, or a warm npm cache. */

import { type SpawnSyncReturns, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { ROOT } from "../support/build-once.ts";

const INSTALL_MS = 300_000;
const FLAGS = "--prefer-offline --no-audit --no-fund";
const { dependencies } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
const OLD_NODE = 'Object.defineProperty(process.versions, "node", { value: "24.24.0" })';

let place = "";
beforeEach(() => {
  place = mkdtempSync(join(tmpdir(), "raftally-install-"));
  onTestFinished(() => rmSync(place, { recursive: true }));
  for (const path of [".ci", "bin", "package.json", "package-lock.json"])
    cpSync(join(ROOT, path), join(place, path), { recursive: true });
  write("src/main.ts", "");
});

function write(path: string, text: string): void {
  mkdirSync(dirname(join(place, path)), { recursive: true });
  writeFileSync(join(place, path), text);
}

/** @param preload - code that every Node.js process runs first. */
function shell(line: string, preload = ""): SpawnSyncReturns<string> {
  write("preload.cjs", preload);
  const env = {
    ...process.env,
    PATH: `${dirname(process.execPath)}:${process.env["PATH"]}`,
    NODE_OPTIONS: `--require "${join(place, "preload.cjs")}"`,
    NODE_GYP_FORCE_PYTHON: join(place, "no-python"),
  };
  return spawnSync("sh", ["-c", line], { cwd: place, env, encoding: "utf8" });
}

it("npm start asks for npm install in one line", () => {
  write("node_modules/.cache/file", "");
  expect(shell("npm start --silent")).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/^raftally .*npm install.*\n$/),
  });
});

it("npm start names an old Node.js before it asks for npm install", () => {
  expect(shell("npm start --silent", OLD_NODE)).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/^raftally needs Node.js 26.*24.24.0.\n$/),
  });
});

it("the manual's --ignore-scripts installs a working SQLite without Python", { timeout: INSTALL_MS }, () => {
  write(
    "package.json",
    JSON.stringify({ dependencies: { "better-sqlite3": dependencies["better-sqlite3"] } }),
  );
  const open = `node -e 'require("better-sqlite3")(":memory:")'`;
  expect(shell(`npm ci --ignore-scripts ${FLAGS} && ${open}`)).toMatchObject({ status: 0 });
});

describe(".ci/run", () => {
  const record = "node_modules/.ci-package-lock.json";
  beforeEach(() => {
    write("node_modules/better-sqlite3/package.json", "{}");
    write("scripts/ci/run.ts", "console.log(process.execPath);");
    cpSync(join(place, "package-lock.json"), join(place, record));
  });

  it("uses the machine's Node.js", () => {
    expect(shell(".ci/run")).toMatchObject({ status: 0, stdout: `${process.execPath}\n` });
  });

  it("asks for Node.js 26 if the machine's is too old", () => {
    expect(shell(".ci/run", OLD_NODE)).toMatchObject({
      status: 1,
      stdout: "0 passed, 1 failed\n",
      stderr: expect.stringContaining("needs Node.js 26"),
    });
  });
});
