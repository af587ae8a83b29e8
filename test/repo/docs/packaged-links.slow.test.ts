/** The links of the Markdown files in the npm package. */

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { lexer, walkTokens } from "marked";
import { expect, it } from "vitest";
import { resolveLink } from "../../../src/api/reference/manual-files.ts";
import { ROOT } from "./blocks.ts";

/** The project's own code is not packaged. A node's `/docs` rewrites a link to it as a path in the repository. */
const SOURCES = /^(?:src|test|bench|chaos|scripts|\.biome|\.github|\.ci|Dockerfile)(?:\/|$)/;

it("packages every page, image and example that a packaged page links to", () => {
  const args = ["pack", "--dry-run", "--ignore-scripts", "--json"];
  const report = execFileSync("npm", args, { cwd: ROOT, encoding: "utf8", stdio: "pipe" });
  const files = [...report.matchAll(/"path": "(.+)"/g)].map(([, path = ""]) => path);
  const targets = new Set<string>();
  for (const page of files.filter((file) => file.endsWith(".md")))
    void walkTokens(lexer(readFileSync(ROOT + page, "utf8")), (token) => {
      if ((token.type === "link" || token.type === "image") && !/^(?:[a-z]+:|[#/])/.test(token.href))
        targets.add(resolveLink(page, token.href).file.replace(/\/$/, ""));
    });
  expect(targets).toContain("examples/gateways/Caddyfile");
  const isPackaged = (target: string): boolean => files.some((file) => `${file}/`.startsWith(`${target}/`));
  expect([...targets].filter((target) => !SOURCES.test(target) && !isPackaged(target))).toEqual([]);
});
