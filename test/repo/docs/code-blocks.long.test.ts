/**
 * Runs the code blocks of README.md, docs/ and examples/ as a reader would, each document against a fresh local cluster:
 *
 * - `sh` with `bash -e`, and transcripts (`$ command`); the output must be what the document shows (tolerance.ts);
 * - `ts` against the client.
 *
 * A comment `<!-- not run: REASON -->` on the line before a block excludes it. runbook.long.test.ts plays the blocks that need
 * several machines.
 */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { requires } from "../../support/capability.ts";
import { type Block, exchangesOf, ROOT } from "./blocks.ts";
import { ENDLESS } from "./exceptions.ts";
import { ALL, isRunnable, isTranscript, programFile, programText, where } from "./runnable-blocks.ts";
import { PROGRAMS, Scene } from "./scene.ts";
import { difference } from "./tolerance.ts";

async function runBlock(scene: Scene, block: Block): Promise<string | undefined> {
  const endless = ENDLESS.find(({ begins }) => block.text.startsWith(begins));
  if (endless !== undefined) {
    await scene.begin(block.text, endless.until);
    return undefined;
  }
  if (isTranscript(block)) return runTranscript(scene, block);
  const { exitCode, out, all } =
    block.language === "ts" ? await runProgram(scene, block) : await scene.shell(block.text);
  if (exitCode !== 0) return `ends with ${exitCode}:\n${all}`;
  return block.answer === undefined ? undefined : difference(block.answer, out);
}

async function runTranscript(scene: Scene, block: Block): Promise<string | undefined> {
  for (const { command, printed } of exchangesOf(block.text)) {
    const { all } = await scene.shell(command);
    const wrong = difference(printed, all);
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
      const wrong: string[] = [];
      for (const block of blocks) {
        const complaint = await runBlock(scene, block);
        if (complaint !== undefined) wrong.push(`${where(block)} ${complaint}`);
      }
      expect(wrong.join("\n\n")).toBe("");
    },
  );
});
