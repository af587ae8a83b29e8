/** Rules for documents: their titles, and that their links are valid. */

import { posix } from "node:path";
import { dedented } from "../docs/blocks.ts";
import { type Rule, type Violation, violation } from "./rule.ts";
import { exists, isScript, type SourceFile, type Tree, textAt } from "./tree.ts";

function isDocument(path: string): boolean {
  return path.endsWith(".md");
}

/** The text with code blocks replaced by blanks, so that offsets do not change. */
function prose(text: string): string {
  return text.replace(/^( *)(```+|~~~+)[^\n]*\n[\s\S]*?^ *\2[ \t]*$/gm, (block) =>
    block.replace(/[^\n]/g, " "),
  );
}

function checkTitle(file: SourceFile): Violation[] {
  const text = prose(file.text);
  const [first = ""] = text.split("\n");
  const found: Violation[] = [];
  if (!/^# \S/.test(first)) found.push(violation(file, 0, "does not begin with a title (# …)"));
  if (/[.:;,]$/.test(first)) found.push(violation(file, 0, "has a title that ends like a sentence"));
  for (const second of [...text.matchAll(/^# /gm)].slice(1)) {
    found.push(violation(file, second.index, "has a second title"));
  }
  return found;
}

export const titles: Rule = {
  holds: "a document begins with a title, and has only one",
  check: (tree) => tree.files.filter(({ path }) => isDocument(path)).flatMap(checkTitle),
  offenders: {
    "no title": { "docs/a.md": "Some words.\n" },
    "a title below the first line": { "docs/a.md": "\n# A\n" },
    "two titles": { "docs/a.md": "# A\n\n# B\n" },
    "a title that is a sentence": { "docs/a.md": "# This is A.\n" },
  },
  clean: { "docs/a.md": "# A\n\n## B\n\n```sh\n# a comment\n```\n", "docs/a.txt": "no title" },
};

/** The anchor of a heading, as GitHub creates it. */
function anchorOf(heading: string): string {
  const words = heading
    .trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, "");
  return words.replaceAll(" ", "-");
}

/** The anchors of a document: its headings, of which a repeated one gets a number. */
function anchorsOf(text: string): string[] {
  const headings = [...prose(text).matchAll(/^#{1,6} +(.+)$/gm)].map((match) => anchorOf(match[1] ?? ""));
  return headings.map((anchor, at) => {
    const repeats = headings.slice(0, at).filter((earlier) => earlier === anchor).length;
    return repeats === 0 ? anchor : `${anchor}-${repeats}`;
  });
}

function linkComplaint(tree: Tree, file: SourceFile, link: string): string | undefined {
  if (/^(?:https?:|mailto:)/.test(link)) return undefined;
  const [path = "", anchor] = link.split("#");
  const decoded = decodeURIComponent(path);
  const target = path === "" ? file.path : posix.normalize(posix.join(posix.dirname(file.path), decoded));
  if (!exists(tree, target)) return `points to ${target}, which is not there`;
  if (anchor === undefined || !isDocument(target)) return undefined;
  return anchorsOf(textAt(tree, target) ?? "").includes(anchor)
    ? undefined
    : `points to ${link}: no such heading`;
}

function checkLinks(tree: Tree): Violation[] {
  return tree.files
    .filter(({ path }) => isDocument(path))
    .flatMap((file) => {
      const text = prose(file.text).replace(/`[^`\n]*`/g, (span) => " ".repeat(span.length));
      const links = [...text.matchAll(/\]\(\s*<?([^)\s>]+)>?[^)]*\)|^\[[^\]]+\]:\s*(\S+)/gm)];
      return links.flatMap((match) => {
        const wrong = linkComplaint(tree, file, match[1] ?? match[2] ?? "");
        return wrong === undefined ? [] : [violation(file, match.index, wrong)];
      });
    });
}

export const links: Rule = {
  holds: "a document's links point to files and headings that exist",
  check: checkLinks,
  offenders: {
    "a link to a missing file": { "docs/a.md": "See [b](b.md)." },
    "a link to a file that is in another folder": { "docs/a.md": "See [b](b.md).", "b.md": "# B" },
    "a link to a missing heading": { "docs/a.md": "See [b](b.md#two).", "docs/b.md": "# One" },
    "a link to a missing image": { "README.md": "![a picture](docs/a.png)" },
    "a reference-style link to a missing file": { "docs/a.md": "See [b].\n\n[b]: b.md\n" },
  },
  clean: {
    "docs/a.md":
      "# A\n[b](../b.md#one-two) [c](https://example.org/x) [a](#a) `[x](y.md)`\n```\n[x](y.md)\n```\n",
    "b.md": "# B\n## One, two\n[folder](docs/)\n## B\n[second](#b-1)",
  },
};

const INDEX = "docs/README.md";

export const index: Rule = {
  holds: "the index of the manual lists every page",
  check: (tree) =>
    tree.files
      .filter(({ path }) => path.startsWith("docs/") && isDocument(path) && path !== INDEX)
      .filter(({ path }) => !textAt(tree, INDEX)?.includes(`](${path.slice("docs/".length)})`))
      .map((file) => violation(file, 0, `is not listed in ${INDEX}`)),
  offenders: { "a page that the index omits": { "docs/how-to/a.md": "# A", [INDEX]: "[A](reference/a.md)" } },
  clean: { "docs/how-to/a.md": "# A", [INDEX]: "[A](how-to/a.md)", "examples/README.md": "# B" },
};

const PAGE_IN_WORDS = /(?<![\w-])docs\/[\w/-]+\.md(?:#[\w-]+)?/g;
/** These files name invented pages, or the pages of earlier releases. */
const OTHER_PAGES = /^(?:test\/repo\/tidy\/|test\/api\/reference\/docs\.slow\.test\.ts$|CHANGELOG\.md$)/;

export const pages: Rule = {
  holds: "every manual page that a file refers to exists",
  check: (tree) =>
    tree.files
      .filter(({ path }) => !OTHER_PAGES.test(path))
      .flatMap((file) =>
        [...file.text.matchAll(PAGE_IN_WORDS)].flatMap((match) => {
          const wrong = linkComplaint(tree, { ...file, path: "." }, match[0]);
          return wrong === undefined ? [] : [violation(file, match.index, wrong)];
        }),
      ),
  offenders: {
    "a reference to a page that has moved": {
      "src/a.ts": 'print("See docs/a.md.");',
      "docs/how-to/a.md": "# A",
    },
    "a reference to a missing heading": { "examples/a.yaml": "# See docs/a.md#two", "docs/a.md": "# One" },
  },
  clean: { "examples/a.yaml": "# See docs/a.md#one.", "docs/a.md": "# One" },
};

const PATH_IN_WORDS = /`((?:src|test|chaos|bench|examples|docs|bin|scripts|\.ci|\.github)\/[\w./-]+)`/g;

export const paths: Rule = {
  holds: "every path that a document mentions exists",
  check: (tree) =>
    tree.files
      .filter(({ path }) => isDocument(path))
      .flatMap((file) =>
        [...prose(file.text).matchAll(PATH_IN_WORDS)]
          .filter((match) => !exists(tree, (match[1] ?? "").replace(/[/.]$/, "")))
          .map((match) => violation(file, match.index, `speaks of ${match[1]}, which is not there`)),
      ),
  offenders: {
    "the old path of a renamed file": { "docs/a.md": "# A\nIn `src/raft/old.ts`.", "src/raft/new.ts": "" },
    "the path of a deleted folder": { "docs/a.md": "# A\nIn `src/gone/`." },
  },
  clean: {
    "docs/a.md": "# A\nIn `src/raft/` and `src/raft/log.ts`; `src/*/index.ts`.",
    "src/raft/log.ts": "",
  },
};

const EXCERPT = /^<!-- not run: excerpt of (\S+) -->\n```\w*\n([\s\S]*?)\n```$/gm;

/** Whether the text is a run of whole lines of the source, apart from their common indentation. */
function isExcerpt(text: string, source: string): boolean {
  const lines = source.split("\n");
  const count = text.split("\n").length;
  return lines.some((_, at) => dedented({ text: lines.slice(at, at + count).join("\n") }) === text);
}

function sampleExcerpt(text: string): string {
  return `# A\n\n<!-- not run: excerpt of examples/a.conf -->\n\`\`\`nginx\n${text}\n\`\`\`\n`;
}

const SAMPLE_SOURCE = { "examples/a.conf": "http {\n  server {\n    listen 80;\n\n    gzip on;\n  }\n}\n" };

export const excerpts: Rule = {
  holds: "a code block that is marked as an excerpt equals that part of its file",
  check: (tree) =>
    tree.files
      .filter(({ path }) => isDocument(path))
      .flatMap((file) =>
        [...file.text.matchAll(EXCERPT)]
          .filter(([, path = "", text = ""]) => !isExcerpt(text, textAt(tree, path) ?? ""))
          .map((match) => violation(file, match.index, `has an excerpt that differs from ${match[1]}`)),
      ),
  offenders: {
    "an excerpt with a changed line": { "docs/a.md": sampleExcerpt("listen 81;"), ...SAMPLE_SOURCE },
    "an excerpt that omits a line": {
      "docs/a.md": sampleExcerpt("server {\n\n  gzip on;\n}"),
      ...SAMPLE_SOURCE,
    },
    "an excerpt that ends inside a line": { "docs/a.md": sampleExcerpt("listen 8"), ...SAMPLE_SOURCE },
    "an excerpt of a missing file": { "docs/a.md": sampleExcerpt("listen 80;") },
  },
  clean: { "docs/a.md": sampleExcerpt("server {\n  listen 80;\n\n  gzip on;\n}"), ...SAMPLE_SOURCE },
};

const FILE_IN_WORDS = /(?<![\w./-])(?:[\w-]+\/)*([a-z][\w-]*(?:\.\w+)*\.ts)\b/g;

/** What a person reads in a file, with where it begins. */
function wordsOf({ path, text, comments }: SourceFile): readonly { start: number; text: string }[] {
  return isDocument(path) ? [{ start: 0, text: prose(text) }] : comments;
}

export const files: Rule = {
  holds: "every source file that a comment or a document names exists",
  check: (tree) => {
    const names = new Set(tree.files.map(({ path }) => posix.basename(path)));
    return tree.files.flatMap((file) =>
      wordsOf(file).flatMap(({ start, text }) =>
        [...text.matchAll(FILE_IN_WORDS)]
          .filter(([, name = ""]) => !names.has(name))
          .map((match) => violation(file, start + match.index, `speaks of ${match[0]}, which is not there`)),
      ),
    );
  },
  offenders: {
    "a comment that names a missing source file": { "src/a.ts": "/** See gone.ts. */" },
    "a document that names a missing source file": { "docs/a.md": "# A\n\n`log/gone.ts` does it.\n" },
  },
  clean: {
    "src/a.ts": '// See b.ts.\nread("gone.ts");',
    "src/log/b.ts": "",
    "docs/a.md": "# A\n\nIn `log/b.ts`.\n",
  },
};

const ARCHITECTURE = "docs/internals/architecture.md";
const NAME_IN_WORDS = /`(#?[A-Za-z]\w*(?:\.#?\w+)*)`/g;

export const names: Rule = {
  holds: "every identifier in the architecture and design pages exists in the code",
  check: (tree) => {
    const code = tree.files.filter(({ path }) => isScript(path)).map((file) => file.text);
    const isThere = (name: string): boolean => code.some((text) => new RegExp(`\\b${name}\\b`).test(text));
    return tree.files
      .filter(
        ({ path }) =>
          path === ARCHITECTURE ||
          /^src\/(?:api|node|state-machine)\/.*(?:DESIGN|RARE-CASES)\.md$/.test(path),
      )
      .flatMap((file) =>
        [...prose(file.text).matchAll(NAME_IN_WORDS)]
          .filter(([, name = ""]) => !name.split(/[.#]+/).every((part) => part === "" || isThere(part)))
          .map((match) => violation(file, match.index, `speaks of ${match[1]}, which is not there`)),
      );
  },
  offenders: {
    "the name of a nonexistent method": {
      [ARCHITECTURE]: "# A\n\n`Log.cut` does it.\n",
      "src/a.ts": "class Log {}",
    },
  },
  clean: { [ARCHITECTURE]: "# A\n\n`Log.#cut` does it.\n", "src/a.ts": "class Log { #cut() {} }" },
};
