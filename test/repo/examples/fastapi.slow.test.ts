/** Checks the Python package, examples/fastapi and docs/how-to/python.md with the oldest supported Python and FastAPI. */

import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeEach, expect, it } from "vitest";
import { OLDEST_PYTHON, requires } from "../../support/capability.ts";
import { sized } from "../../support/cases.ts";
import { blocksOf, ROOT } from "../docs/blocks.ts";
import { Installation, PACKAGE } from "./python.ts";

const MYPY = ["-m", "mypy", "--cache-dir", join(ROOT, ".build/mypy")];
const PYTEST = ["-m", "pytest", "-q", "--tb=short"];

/** These files start web servers, interpreters or clusters of their own. */
const FULL_RUN_ONLY = ["test_servers.py", "test_environments.py", "test_failover.py"];

const python = new Installation();
let installed: Promise<void> | undefined;

beforeEach(async (context) => {
  requires(context, "oldest-python");
  installed ??= python.install(OLDEST_PYTHON);
  await installed;
});
afterAll(() => python.remove());

it("the installed Python package reports the same version as the npm package", async () => {
  const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };
  const code = "from importlib.metadata import version; print(version('raftally'))";
  expect((await python.run(python.tests, ["-c", code])).trim()).toBe(version.replace("-rc.", "rc"));
});

it("ruff and mypy find no lint, format or type error in the Python code", async () => {
  const ruff = join(dirname(OLDEST_PYTHON), "ruff");
  for (const folder of [PACKAGE, python.example]) {
    await python.run(folder, ["check", "--no-cache"], ruff);
    await python.run(folder, ["format", "--no-cache", "--diff"], ruff);
  }
  expect(await python.run(PACKAGE, [...MYPY, "src", "tests"])).toMatch(/^Success/);
  expect(await python.run(python.example, [...MYPY, "."])).toMatch(/^Success/);
});

it("the Python package passes its tests on the oldest supported Python", async () => {
  const ignored = sized(FULL_RUN_ONLY, []).map((file) => `--ignore=${file}`);
  expect(await python.run(python.tests, [...PYTEST, ...ignored])).toMatch(/^\d+ passed/m);
});

it("the FastAPI example passes its tests, and the manual's Python code runs", async () => {
  const app = readFileSync(join(python.example, "app.py"), "utf8").trim();
  const blocks = blocksOf("docs/how-to/python.md")
    .filter(({ language }) => language === "python")
    .map(({ text }) => text.trim());
  expect(blocks).toContain(app);
  const others = blocks.filter((text) => text !== app);
  const tests = others.filter((text) => text.includes("def test_"));
  const script = others.filter((text) => !tests.includes(text)).join("\n");
  const scriptTest = `def test_script(raftally_node):\n    exec(${JSON.stringify(script)}, {})`;
  writeFileSync(join(python.example, "test_manual.py"), [...tests, scriptTest].join("\n"));
  expect(await python.run(python.example, PYTEST)).toMatch(/^\d+ passed/m);
});

it("the manual's streamed response settles its reservation, whether the visitor stays or leaves", async () => {
  expect(await python.testStreamRecipe()).toMatch(/^\d+ passed/m);
});

it("the manual's middleware examples for FastAPI, Django and Flask run and pass their pytest checks", async () => {
  const blocks = blocksOf("docs/how-to/python-middleware.md").filter(({ language }) => language === "python");
  expect(blocks).toHaveLength(5);
  for (const [index, { text }] of blocks.entries()) {
    // A busy machine must not pass for an outage.
    const patient = text.replaceAll("policy=", "timeout=30, policy=");
    writeFileSync(join(python.directory, `manual_${index}.py`), patient);
  }
  const test = readFileSync(join(import.meta.dirname, "python-middleware.py"));
  writeFileSync(join(python.directory, "test_manual.py"), test);
  expect(await python.run(python.directory, [...PYTEST, "test_manual.py"])).toMatch(/^5 passed/m);
});
