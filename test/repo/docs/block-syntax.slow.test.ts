/** The checks of code blocks that need no cluster. */

import { spawnSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";
import { ROOT } from "./blocks.ts";
import { ENDLESS, isPlayed, LOOKED_AT, PLAYED } from "./exceptions.ts";
import { BLOCKS, DATA, isElsewhere, isRunnable, programFile, programText, where } from "./runnable-blocks.ts";
import { PROGRAMS } from "./scene.ts";

describe("the manual's code blocks", () => {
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

  it("are each run, parsed, or marked with a reason for not running", () => {
    const left = BLOCKS.filter((block) => {
      const isShown = block.language in LOOKED_AT || DATA.includes(block.language);
      return !isRunnable(block) && !isShown && !block.isExcepted && !isElsewhere(block);
    });
    expect(left.map((block) => `${where(block)} ${block.text.split("\n", 1)[0]}`)).toEqual([]);
  });

  it("contain no 10.x.x.x address, unless they are excluded from the local test run", () => {
    const remote = BLOCKS.filter(isRunnable).filter(({ text }) => /\b10(?:\.\d+){3}\b/.test(text));
    expect(remote.map(where)).toEqual([]);
  });

  it("include a match for every entry in the tests' lists of blocks that never exit or need several machines", () => {
    const gone = ENDLESS.filter(({ begins }) => !BLOCKS.some(({ text }) => text.startsWith(begins)));
    expect(gone.map(({ begins }) => begins)).toEqual([]);
    // Each played block is named by a text that no other block has.
    const meant = PLAYED.map((part) => [part, BLOCKS.filter((block) => isPlayed(block, part)).length]);
    expect(meant.filter(([, count]) => count !== 1)).toEqual([]);
  });
});
