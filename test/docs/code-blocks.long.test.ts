/**
 * Runs the code blocks of README.md, docs/ and examples/ as a reader would, each document against a fresh local cluster:
 *
 * - `sh` with `bash -e`, and transcripts (`$ command`); the output must be what the document shows (tolerance.ts);
 * - `ts` compiled against the client, and run;
 * - `json`, `jsonl` and `yaml` parsed.
 *
 * A comment `<!-- not run: REASON -->` on the line before a block excludes it. runbook.long.test.ts plays the blocks that need
 * several machines.
 */

import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";
import { requires } from "../support/capability.ts";
import { type Block, blocksOf, documents, exchangesOf, ROOT } from "./blocks.ts";
import { ENDLESS, isPlayed, LOOKED_AT, PLAYED } from "./exceptions.ts";
import { PROGRAMS, Scene } from "./scene.ts";
import { difference } from "./tolerance.ts";

const ALL: ReadonlyMap<string, readonly Block[]> = new Map(documents().map((file) => [file, blocksOf(file)]));
const BLOCKS = [...ALL.values()].flat();

/** Whether runbook.long.test.ts plays the block. */
function isElsewhere(block: Block): boolean {
  return PLAYED.some((part) => isPlayed(block, part));
}

const DATA = ["json", "jsonl", "yaml", "yml"];
const COMMANDS = ["sh", "bash"];

function isTranscript({ language, text }: Block): boolean {
  return ["", "console"].includes(language) && text.startsWith("$ ");
}

function isRunnable(block: Block): boolean {
  if (block.isExcepted || isElsewhere(block)) return false;
  return COMMANDS.includes(block.language) || block.language === "ts" || isTranscript(block);
}

function where({ file, line }: Block): string {
  return `${file}:${line}`;
}

/** The file for a program of a document. */
function programFile(block: Block, ending: string): string {
  return join(PROGRAMS, `${block.file.replace(/\W+/g, "-")}-${block.line}${ending}`);
}

/** A program without imports continues the document's first one: it gets its imports and its client. */
function programText(block: Block): string {
  if (/^import /m.test(block.text)) return block.text;
  const first = ALL.get(block.file)?.find(({ language }) => language === "ts");
  const lines = first?.text.split("\n").filter((line) => /^(?:import |const client = )/.test(line)) ?? [];
  return [...lines, block.text].join("\n");
}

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
  it.for(files)("of %s do and print what the document says", { timeout: 180_000 }, async (file, context) => {
    requires(context, "curl", "redis-tools");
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
  });

  it("in TypeScript are accepted by the compiler", { timeout: 180_000 }, () => {
    const programs = BLOCKS.filter((block) => block.language === "ts" && !block.isExcepted);
    expect(programs.length).toBeGreaterThan(0);
    rmSync(join(PROGRAMS, "check"), { recursive: true, force: true });
    mkdirSync(join(PROGRAMS, "check"), { recursive: true });
    for (const block of programs) {
      const file = programFile(block, ".ts").replace(PROGRAMS, join(PROGRAMS, "check"));
      writeFileSync(file, `${programText(block)}\nexport {};\n`);
    }
    const options = {
      extends: "../../../tsconfig.base.json",
      compilerOptions: {
        types: ["node"],
        noEmit: true,
        composite: false,
        incremental: false,
        declaration: false,
        emitDeclarationOnly: false,
        isolatedDeclarations: false,
        allowImportingTsExtensions: true,
        noUnusedLocals: false,
        paths: {
          raftally: ["../../../src/client/index.ts"],
          "raftally-client": ["../../../src/client/index.ts"],
        },
      },
      include: ["*.ts"],
    };
    writeFileSync(join(PROGRAMS, "check", "tsconfig.json"), JSON.stringify(options));
    const compiler = join(ROOT, "node_modules/typescript/bin/tsc");
    const { stdout, status } = spawnSync(process.execPath, [compiler, "-p", join(PROGRAMS, "check")], {
      encoding: "utf8",
    });
    expect([status, stdout]).toEqual([0, ""]);
  });

  it("in JSON and YAML can be parsed", () => {
    for (const block of BLOCKS.filter(({ language }) => language === "json")) {
      expect(() => JSON.parse(block.text), where(block)).not.toThrow();
    }
    for (const block of BLOCKS.filter(({ language }) => language === "jsonl")) {
      for (const line of block.text.trimEnd().split("\n"))
        expect(() => JSON.parse(line), where(block)).not.toThrow();
    }
    for (const block of BLOCKS.filter(({ language }) => ["yaml", "yml"].includes(language))) {
      const errors = parseAllDocuments(block.text).flatMap((document) => document.errors);
      expect([where(block), errors]).toEqual([where(block), []]);
    }
  });

  it("for nginx have the directives of the tested example", () => {
    const directives = (text: string): string[] =>
      text
        .split("\n")
        .map((line) => line.trim())
        .filter((line) => line !== "" && !line.startsWith("#"));
    const example = readFileSync(join(ROOT, "examples/gateways/nginx.conf"), "utf8");
    const shown = ALL.get("docs/how-to/gateways.md")?.find(({ language }) => language === "nginx");
    expect(directives(shown?.text ?? "")).toEqual(
      directives(example.slice(example.indexOf("upstream raftally"), example.lastIndexOf("}"))),
    );
  });

  it("are all run, parsed, or marked with the reason why not", () => {
    const left = BLOCKS.filter((block) => {
      const isShown = block.language in LOOKED_AT || DATA.includes(block.language);
      return !isRunnable(block) && !isShown && !block.isExcepted && !isElsewhere(block);
    });
    expect(left.map((block) => `${where(block)} ${block.text.split("\n", 1)[0]}`)).toEqual([]);
  });

  it("that are run connect to no other machine", () => {
    const remote = BLOCKS.filter(isRunnable).filter(({ text }) => /\b10(?:\.\d+){3}\b/.test(text));
    expect(remote.map(where)).toEqual([]);
  });

  it("that are listed are there", () => {
    const gone = ENDLESS.filter(({ begins }) => !BLOCKS.some(({ text }) => text.startsWith(begins)));
    expect(gone.map(({ begins }) => begins)).toEqual([]);
    // Each played block is named by a text that no other block has.
    const meant = PLAYED.map((part) => [part, BLOCKS.filter((block) => isPlayed(block, part)).length]);
    expect(meant.filter(([, count]) => count !== 1)).toEqual([]);
  });
});
