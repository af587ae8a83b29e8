/** The files of the manual, the path at which a node serves each, and the sections of the index. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { posix, sep } from "node:path";
import { lexer, type Token, type Tokens } from "marked";

/** The folder that contains `docs`. It also contains `src` in a clone, and `dist` in the package and the image. */
const ROOT = new URL("../../../", import.meta.url);

const INDEX_FILE = "docs/README.md";
export const DIAGRAMS_FILE = "docs/diagrams.json";

/**
 * The pages outside docs/ that the manual links to. The other files in examples/ are never served, because an operator
 * may have put a real secret into one, and these routes need no token.
 */
const OTHER_PAGES: Readonly<Record<string, string>> = {
  "README.md": "/docs/project/readme",
  "CHANGELOG.md": "/docs/project/changelog",
  "CONTRIBUTING.md": "/docs/project/contributing",
  "examples/kubernetes/README.md": "/docs/examples/kubernetes",
  "examples/load-balancer/README.md": "/docs/examples/load-balancer",
};

export interface Section {
  readonly title: string;
  readonly pages: readonly { readonly title: string; readonly path: string }[];
}

export interface Manual {
  /** Maps each served file, named relative to the repository's root, to its URL path. No other file is ever read. */
  readonly paths: ReadonlyMap<string, string>;
  /** The sections of the index, in order. */
  readonly sections: readonly Section[];
  /** Maps the source of each Mermaid block to its SVG. `npm run docs` renders these, because Mermaid needs a browser. */
  readonly diagrams: ReadonlyMap<string, string>;
}

export function loadManual(): Manual {
  const inDocs = readdirSync(new URL("docs/", ROOT), { recursive: true, encoding: "utf8" })
    .map((name) => `docs/${name.replaceAll(sep, "/")}`)
    .filter((file) => /\.(?:md|png)$/.test(file))
    .map((file) => [file, file === INDEX_FILE ? "/docs" : `/${file.replace(/\.md$/, "")}`] as const);
  const others = Object.entries(OTHER_PAGES).filter(([file]) => existsSync(new URL(file, ROOT)));
  const paths = new Map([...inDocs, ...others]);
  const read = (file: string): string => readFileSync(new URL(file, ROOT), "utf8");
  const diagrams = new Map<string, string>(Object.entries(JSON.parse(read(DIAGRAMS_FILE))));
  return { paths, sections: parseIndex(read(INDEX_FILE), paths), diagrams };
}

/** The read is synchronous, so that concurrent requests do not each hold a file descriptor. */
export function readManualFile(file: string): Buffer<ArrayBuffer> {
  return readFileSync(new URL(file, ROOT));
}

/** Resolves a relative link in the file `from`. The `anchor` includes its `#`, and is empty if the link has none. */
export function resolveLink(from: string, href: string): { readonly file: string; readonly anchor: string } {
  const [path = "", anchor] = href.split("#");
  return { file: posix.join(posix.dirname(from), path), anchor: anchor === undefined ? "" : `#${anchor}` };
}

/** Each second-level heading starts a section, and the first link of each list item below it is a page. */
function parseIndex(markdown: string, paths: Manual["paths"]): readonly Section[] {
  const sections: { title: string; pages: Section["pages"][number][] }[] = [];
  for (const token of lexer(markdown)) {
    if (token.type === "heading" && token.depth === 2) sections.push({ title: token.text, pages: [] });
    if (token.type !== "list") continue;
    for (const item of (token as Tokens.List).items) {
      const link = findLink(item.tokens);
      if (link === undefined) continue;
      const { file, anchor } = resolveLink(INDEX_FILE, link.href);
      const path = paths.get(file);
      if (path !== undefined) sections.at(-1)?.pages.push({ title: link.text, path: path + anchor });
    }
  }
  return sections.filter(({ pages }) => pages.length > 0);
}

function findLink(tokens: readonly Token[]): Tokens.Link | undefined {
  for (const token of tokens) {
    const link =
      token.type === "link"
        ? (token as Tokens.Link)
        : findLink("tokens" in token ? (token.tokens ?? []) : []);
    if (link !== undefined) return link;
  }
  return undefined;
}
