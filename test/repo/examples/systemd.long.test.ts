/** Checks the unit of examples/systemd with systemd, and its settings with the program's parser. */

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { EXECUTABLE } from "../../../chaos/index.ts";
import { serveCommand } from "../../../src/cli/cluster/nodes.ts";
import { EXIT } from "../../../src/cli/index.ts";
import { strayVariables } from "../../../src/cli/run.ts";
import { serveConfig } from "../../../src/cli/serve/serve-config.ts";
import { parseAs } from "../../cli/arguments.ts";
import { requires } from "../../support/capability.ts";

const FOLDER = join(import.meta.dirname, "../../../examples/systemd");
const UNIT = readFileSync(join(FOLDER, "raftally.service"), "utf8");
/** Where npm puts the program with `--prefix /usr/local`. */
const INSTALLED = "/usr/local/bin/raftally";

function setting(name: string): string {
  return new RegExp(`^${name}=(.*)$`, "m").exec(UNIT)?.[1] ?? "";
}

function variablesIn(lines: readonly string[]): Readonly<Record<string, string>> {
  return Object.fromEntries(
    lines
      .filter((line) => /^\w+=/.test(line))
      .map((line) => [line.split("=", 1)[0], line.replace(/^\w+=/, "")]),
  );
}

it("the example unit passes systemd-analyze verify", (context) => {
  requires(context, "systemd");
  const directory = mkdtempSync(join(tmpdir(), "raftally-unit-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "raftally.service");
  // It looks for the program, which is not installed on the machine of a test.
  writeFileSync(path, UNIT.replaceAll(INSTALLED, EXECUTABLE));
  const said = execFileSync("sh", ["-c", `systemd-analyze verify --man=no "$0" 2>&1`, path], {
    encoding: "utf8",
  });
  expect(said.split("\n").filter((line) => line.includes("raftally"))).toEqual([]);
});

it("the example unit and its environment file give valid node settings, and a long enough stop timeout", () => {
  const file = readFileSync(join(FOLDER, "raftally.env"), "utf8").split("\n");
  const environment = { ...variablesIn(file), ...variablesIn(setting("Environment").split(" ")) };
  expect(strayVariables(environment)).toEqual([]);
  const [program, ...words] = setting("ExecStart").split(" ");
  expect(program).toBe(INSTALLED);
  const directory = mkdtempSync(join(tmpdir(), "raftally-settings-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const moved = Object.entries(environment).map(([name, value]) => [
    name,
    value.replace("/etc/raftally", directory),
  ]);
  const request = parseAs(serveCommand, words, Object.fromEntries(moved));
  // The example contains no secret, so a node starts only after the operator has created the file.
  expect(() => serveConfig(request.values)).toThrow(join(directory, "secret"));
  writeFileSync(join(directory, "secret"), "a secret of one's own");
  const { id, data, members } = serveConfig(request.values);
  expect(members.map((member) => member.id)).toContain(id);
  expect(data).toBe(`/var/lib/${setting("StateDirectory")}`);
  expect(Number(setting("TimeoutStopSec")) * 1_000).toBeGreaterThan(request.values.stopTimeout);
  expect(Number(setting("RestartPreventExitStatus"))).toBe(EXIT.refused);
  expect([setting("RestartSec"), setting("StartLimitIntervalSec")]).toEqual(["1", "0"]);
});
