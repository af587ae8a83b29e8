import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { CLI_FILE, generatedCli } from "../../../scripts/docs/cli-reference.ts";
import { renderMarkdown } from "../../../src/api/reference/docs-html.ts";
import { escapeHtml } from "../../../src/api/reference/docs-text.ts";
import { COMMANDS } from "../../../src/cli/index.ts";
import { CLIENT_OPTIONS, SHARED } from "../../../src/cli/shared/index.ts";

const PAGE = readFileSync(CLI_FILE, "utf8");
const CLIENT_FLAGS = Object.values(CLIENT_OPTIONS)
  .map(({ flag }) => `\`--${flag}\``)
  .join();

it("docs/reference/cli.md is what `npm run docs` writes", () => {
  expect(PAGE).toBe(generatedCli());
});

it("the rendered CLI reference has every option, variable and help text, and describes shared options once", () => {
  const { html } = renderMarkdown(PAGE, { file: "docs/reference/cli.md", paths: new Map() });
  const text = html.replace(/<[^>]+>/g, "");
  for (const { name, about, options } of COMMANDS) {
    const own = PAGE.split(/^#+ /m).find((part) => part.startsWith(`raftally ${name}\n`)) ?? "";
    const section = own.includes("[Shared options]") ? own : own + CLIENT_FLAGS;
    for (const { flag } of Object.values(options))
      expect(section, name).toMatch(new RegExp(`\`--${flag}[ \`]`));
    const wanted = [...about, ...Object.values(options).flatMap(({ help, env = "" }) => [help, env])];
    expect(wanted.filter((words) => !text.includes(escapeHtml(words)))).toEqual([]);
  }
  for (const { help } of [SHARED.url, SHARED.listen, SHARED.match])
    expect(text.split(escapeHtml(help)).length - 1).toBe(1);
});
