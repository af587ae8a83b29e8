/**
 * Runs the code blocks of README.md, docs/ and examples/ as a reader would, each document against a fresh local cluster:
 *
 * - `sh` with `bash -e`, and transcripts (`$ command`); the output must be what the document shows (tolerance.ts);
 * - `ts` against the client.
 *
 * One more test runs the first pages of the manual one after another on one cluster.
 *
 * A comment `<!-- not run: REASON -->` on the line before a block excludes it. runbook.long.test.ts plays the blocks that need
 * several machines.
 */

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { requires } from "../../support/capability.ts";
import { type Block, exchangesOf, ROOT } from "./blocks.ts";
import { ENDLESS } from "./exceptions.ts";
import { ALL, isRunnable, isTranscript, programFile, programText, where } from "./runnable-blocks.ts";
import { PROGRAMS, Scene } from "./scene.ts";
import { difference, differenceOnUsedCluster } from "./tolerance.ts";

/** Explains what is wrong with an output. `said` is undefined if the page shows none. */
type Check = (said: string | undefined, printed: string) => string | undefined;

async function runPage(scene: Scene, file: string, check: Check): Promise<readonly string[]> {
  const blocks = (ALL.get(file) ?? []).filter(isRunnable);
  const wrong: string[] = [];
  for (const block of blocks) {
    const complaint = await runBlock(scene, block, check);
    if (complaint !== undefined) wrong.push(`${where(block)} ${complaint}`);
  }
  const requiresTokens = blocks.some(({ text }) => text.includes("raftally access require"));
  if (requiresTokens && (await scene.status(4000, "/v1/counters")) !== 200)
    wrong.push(`${file} leaves tokens required`);
  return wrong;
}

async function runBlock(scene: Scene, block: Block, check: Check): Promise<string | undefined> {
  const endless = ENDLESS.find(({ begins }) => block.text.startsWith(begins));
  if (endless !== undefined) {
    await scene.begin(block.text, endless.until);
    return undefined;
  }
  if (isTranscript(block)) return runTranscript(scene, block, check);
  const { exitCode, out, all } =
    block.language === "ts" ? await runProgram(scene, block) : await scene.shell(block.text);
  if (exitCode !== 0) return `ends with ${exitCode}:\n${all}`;
  return check(block.answer, out);
}

async function runTranscript(scene: Scene, block: Block, check: Check): Promise<string | undefined> {
  for (const { command, printed } of exchangesOf(block.text)) {
    const { all } = await scene.shell(command);
    const wrong = check(printed, all);
    if (wrong !== undefined) return `$ ${command}\n${wrong}`;
  }
  return undefined;
}

function runProgram(scene: Scene, block: Block): ReturnType<Scene["program"]> {
  mkdirSync(PROGRAMS, { recursive: true });
  const file = programFile(block, ".run.ts");
  const client = `file://${join(ROOT, "src/client/index.ts")}`;
  writeFileSync(
    file,
    scene.here(programText(block)).replace(/from "raftally(?:-client)?"/g, `from "${client}"`),
  );
  return scene.program(file);
}

/** Matches commands and output that depend on the other nodes of the cluster. */
const NEEDS_CLUSTER =
  /\b(?:4[013]0[1-4]|n[2-5]|raftally (?:local|member|status|doctor|rolling-restart))\b|\/v1\/(?:status|cluster)/;

/** The pages of a section of the manual's index, in order. */
function listSection(title: string): readonly string[] {
  const sections = readFileSync(join(ROOT, "docs/README.md"), "utf8").split(/^## /m);
  const section = sections.find((text) => text.startsWith(`${title}\n`)) ?? "";
  const pages = [...section.matchAll(/^- \[.*?\]\((.+?\.md)/gm)].map(([, path]) => `docs/${path}`);
  expect(pages, title).not.toEqual([]);
  return pages;
}

/** curl exits with 0 after an error response, so this also rejects any error code that the page does not name. */
function checkOnUsedCluster(file: string): Check {
  const page = readFileSync(join(ROOT, file), "utf8");
  return (said, printed) => {
    const codes = printed.match(/(?<="code":")[A-Z_]+/g) ?? [];
    if (codes.some((code) => !page.includes(code))) return `gets an error:\n${printed}`;
    return said === undefined ? undefined : differenceOnUsedCluster(said, printed);
  };
}

describe("the code blocks", () => {
  const files = [...ALL].filter(([, blocks]) => blocks.some(isRunnable)).map(([file]) => file);
  it.for(files)(
    "of %s run against a local cluster, and print the documented output",
    { timeout: 180_000 },
    async (file, context) => {
      requires(context, "curl", "jq", "redis-tools");
      const blocks = (ALL.get(file) ?? []).filter(isRunnable);
      const text = blocks.map((block) => `${block.text}\n${block.answer ?? ""}`).join("\n");
      const flags = /raftally local /.test(text) ? ["--chaos"] : [];
      const scene = await Scene.open(NEEDS_CLUSTER.test(text) ? 3 : 1, ...flags);
      const wrong = await runPage(scene, file, (said, printed) =>
        said === undefined ? undefined : difference(said, printed),
      );
      expect(wrong.join("\n\n")).toBe("");
    },
  );

  it("of the first pages run one after another on one cluster", { timeout: 600_000 }, async (context) => {
    requires(context, "curl", "jq", "redis-tools");
    const pages = [
      "README.md",
      "docs/getting-started/first-cluster.md",
      ...["Count", "Limit", "Reserve"].flatMap(listSection),
    ];
    const scene = await Scene.open(3, "--chaos");
    const wrong: string[] = [];
    for (const file of pages) {
      // The tutorial kills a node, which the launcher restarts.
      for (const port of [4000, 4001, 4002])
        await expect.poll(() => scene.status(port, "/readyz"), { timeout: 60_000 }).toBe(200);
      wrong.push(...(await runPage(scene, file, checkOnUsedCluster(file))));
    }
    expect(wrong.join("\n\n")).toBe("");
  });
});
