/** Builds and installs a copy of clients/python outside the clone, without a network. */

import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { beforeEach, expect, it } from "vitest";
import { OLDEST_PYTHON, requires } from "../../support/capability.ts";
import { ROOT } from "../docs/blocks.ts";
import { Installation, PACKAGE } from "./python.ts";

const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };
const PYTHON_VERSION = version.replace("-rc.", "rc");

let python: Installation;
let copy: string;

beforeEach((context) => {
  requires(context, "oldest-python");
  python = new Installation();
  copy = join(python.directory, "clients/python");
  cpSync(PACKAGE, copy, { recursive: true });
  return () => python.remove();
});

/** Builds the source distribution, and the wheel from it. */
async function expectBuild(expected: string): Promise<void> {
  const dist = join(python.directory, "dist");
  await python.run(copy, ["-m", "build", "--no-isolation", "--outdir", dist], OLDEST_PYTHON);
  expect(readdirSync(dist).sort()).toEqual([
    `raftally-${expected}-py3-none-any.whl`,
    `raftally-${expected}.tar.gz`,
  ]);
}

it("the Python package keeps its own version when built below another project's package.json", async () => {
  writeFileSync(join(python.directory, "package.json"), '{ "version": "99.0.0" }');
  await expectBuild(PYTHON_VERSION);
});

it("the Python package builds without a package.json, and turns the version 1.2.3-rc.4 into 1.2.3rc4", async () => {
  const file = join(copy, "pyproject.toml");
  writeFileSync(file, readFileSync(file, "utf8").replace(/^version = .*/m, 'version = "1.2.3-rc.4"'));
  await expectBuild("1.2.3rc4");
});

it("the manual's pip command installs an importable Python package of the current version from a git URL", async () => {
  const { directory } = python;
  const author = ["-c", "user.name=Test", "-c", "user.email=test@example.com"];
  for (const command of ["init", "add .", "commit -m Release", "tag TAG"])
    await python.run(directory, [...author, ...command.split(" ")], "git");
  const manual = readFileSync(join(ROOT, "docs/how-to/python.md"), "utf8");
  const [, name, suffix] = /^pip install "(.*git\+)https:[^@]+(.*)"$/m.exec(manual) ?? [];
  const requirement = `${name}${pathToFileURL(directory)}${suffix}`;
  await python.run(
    directory,
    ["-m", "venv", "--system-site-packages", "--without-pip", "venv"],
    OLDEST_PYTHON,
  );
  await python.run(directory, ["-m", "pip", "install", "--no-index", "--no-build-isolation", requirement]);
  const code =
    "from raftally import Client; from importlib.metadata import version; print(version('raftally'))";
  expect((await python.run(directory, ["-c", code])).trim()).toBe(PYTHON_VERSION);
});
