/** The pages below /docs: complete, linked, escaped, and in need of nothing from elsewhere. */

import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { ERRORS_PATH, problemType } from "../../src/api/http/problem.ts";
import type { Api } from "../../src/api/index.ts";
import { escapeHtml, renderMarkdown } from "../../src/api/reference/docs-html.ts";
import { ManualPages } from "../../src/api/reference/docs-page.ts";
import type { OpenApiDocument } from "../../src/api/reference/openapi-document.ts";
import { pathTemplate } from "../../src/api/route.ts";
import { SCHEME } from "../../src/api/steps/forward.ts";
import { ERRORS, type ErrorCode } from "../../src/base/index.ts";
import { findManualProblems, idsOf, manualPages, RELEASED_ANCHORS } from "../docs/crawl.ts";
import { API_FILE, generatedApi, generatedRedis, REDIS_FILE } from "../docs/write.ts";
import { DOCUMENT } from "./contract.ts";
import { expectRefusal, get, makeBench } from "./kit.ts";
import { OPERATIONS } from "./operations-list.ts";

const PAGES = [...new Set([...Object.keys(RELEASED_ANCHORS), ...manualPages()])];
const DOCS_API = "/docs/reference/api";
const CODES = Object.keys(ERRORS) as ErrorCode[];

let shared: Api | undefined;

/** The tests share a node, because a node renders each page only once. */
async function request(path: string): Promise<Response> {
  shared ??= makeBench().api;
  return shared.request(path);
}

async function pageAt(path: string): Promise<string> {
  const response = await request(path);
  expect(response.status).toBe(200);
  return response.text();
}

/** Every tag of a page in order: a name, `/` before it where it closes. */
function tagsOf(html: string): string[] {
  return [...html.matchAll(/<(\/?[a-z][a-z0-9]*)\b(?:\s+[a-z-]+="[^"<>]*")*\s*>/g)].map(
    ([, name = ""]) => name,
  );
}

const VOID = new Set(["meta", "link", "br", "wbr", "hr", "img"]);

/** The tags that are not closed in the order in which they were opened. */
function unclosed(html: string): string[] {
  const open: string[] = [];
  for (const tag of tagsOf(html)) {
    if (!tag.startsWith("/")) {
      if (!VOID.has(tag)) open.push(tag);
    } else if (open.pop() !== tag.slice(1)) {
      return [...open, tag];
    }
  }
  return open;
}

describe.each(PAGES)("%s", (path) => {
  it("is a page whose tags are closed in order, and all that looks like a tag is one", async () => {
    const html = await pageAt(path);
    expect(unclosed(html)).toEqual([]);
    expect(html.match(/</g)?.length).toBe(tagsOf(html).length + "<!".length - 1);
    expect(html).toMatch(/^<!doctype html>\n<html lang="en">/);
  });

  it("uses no id twice", async () => {
    const html = await pageAt(path);
    const ids = idsOf(html);
    expect(ids.filter((id, index) => ids.indexOf(id) !== index)).toEqual([]);
    for (const [, ids = ""] of html.matchAll(/aria-labelledby="([^"]*)"/g))
      expect(idsOf(html)).toContain(ids);
  });

  it("needs no script, no style of its own and nothing from elsewhere", async () => {
    const response = await request(path);
    const html = await response.text();
    const tags = html.match(/<[^>]*>/g)?.join("");
    expect(tags).not.toMatch(/<script|<style|\sstyle=|\son[a-z]+=|src=(?!"\/docs\/images\/)/);
    expect(html).not.toMatch(/href="(?:https?:)?\/\//);
    expect(response.headers.get("content-security-policy")).toMatch(
      /^default-src 'none'; style-src 'self'; /,
    );
    expect(response.headers.get("content-type")).toBe("text/html; charset=utf-8");
  });

  it("has one first heading, and none that leaves out a level", async () => {
    const html = await pageAt(path);
    const levels = [...html.matchAll(/<h([1-6])\b/g)].map(([, level]) => Number(level));
    expect(levels.filter((level) => level === 1)).toHaveLength(1);
    for (const [at, level] of levels.entries()) expect(level - (levels[at - 1] ?? 0)).toBeLessThanOrEqual(1);
    expect(html.match(/<main\b/g)).toHaveLength(1);
  });

  it("takes no parameters", async () => {
    await expectRefusal(await get(makeBench(), `${path}?x=1`), "INVALID_QUERY");
  });
});

describe("the manual", () => {
  it("has every page, every released anchor, and no broken link or image", async () => {
    expect(await findManualProblems(request)).toEqual([]);
  });

  it("is reported as broken by the crawler if a page, an image or an anchor is missing", async () => {
    const problems = await findManualProblems(async (path) => {
      if (path === "/docs/how-to/stock" || path.endsWith(".png")) return new Response("", { status: 404 });
      const response = await request(path);
      return new Response(
        (await response.text()).replace(/ id="(?:limit-reached|raftallyabsent)"/, ""),
        response,
      );
    });
    expect(problems).toContain("/docs links to /docs/how-to/stock: status 404");
    expect(problems).toContain(
      "/docs/operations links to /docs/operations/alerts#raftallyabsent: no such anchor",
    );
    expect(problems).toContain("a release links to /docs/errors#limit-reached: no such anchor");
    expect(problems.join("\n")).toMatch(/\.png: status 404/);
  });

  it("lists the pages of the index in the menu of every page, and marks the current page", async () => {
    const html = await pageAt("/docs/how-to/stock");
    const menu = html.slice(html.indexOf('<nav id="manual-menu"'));
    const index =
      (await pageAt("/docs")).split('<div class="index">')[1]?.split('<div class="api-copy">')[0] ?? "";
    const listed = [...index.matchAll(/<li><a (href="[^"]+")/g)].map(([, href = ""]) => href);
    expect(listed.length).toBeGreaterThan(40);
    expect(listed.filter((href) => !menu.includes(href))).toEqual([]);
    expect(menu.match(/href="[^"]+" aria-current/g)).toEqual(['href="/docs/how-to/stock" aria-current']);
  });

  it.each([
    "/docs/nothing",
    "/docs/how-to/nothing",
    "/docs/how-to/stock.md",
    "/docs/images/nothing.png",
    "/docs/..%2Fpackage.json",
    "/docs/examples/kubernetes/secret.yaml",
  ])("does not have %s", async (path) => {
    await expectRefusal(await get(makeBench(), path), "ROUTE_NOT_FOUND");
  });
});

describe("the API reference", () => {
  it("has a section for each route, with a line to try that asks the node it came from", async () => {
    const api = makeBench().api;
    const html = await (await api.request(DOCS_API, { headers: { Host: "count.example:4001" } })).text();
    for (const { id } of OPERATIONS) expect(idsOf(html)).toContain(id);
    expect(html.match(/curl [^\n]*http:\/\/count\.example:4001\//g)?.length).toBe(OPERATIONS.length);
  });

  it("has https in the lines to try when it is served over TLS", async () => {
    const headers = { Host: "count.example:4001", [SCHEME]: "https" };
    const html = await (await makeBench().api.request(DOCS_API, { headers })).text();
    expect(html.match(/curl [^\n]*https:\/\/count\.example:4001\//g)?.length).toBe(OPERATIONS.length);
  });

  it("shows no Host that could be anything else", async () => {
    const html = await new ManualPages(DOCUMENT).read(DOCS_API, 'http://x"><b>');
    expect(html).not.toContain('"><b>');
    const odd = await makeBench().api.request(DOCS_API, { headers: { Host: "a&b" } });
    expect(await odd.text()).toContain("http://127.0.0.1:4000/");
  });

  it("shows everything of a document as text", async () => {
    const hostile: unknown = JSON.parse(
      JSON.stringify(DOCUMENT)
        .replaceAll("counter", "<img src=x onerror='a'>&amp;")
        .replaceAll("Add", "</p>"),
    );
    const html = await new ManualPages(hostile as OpenApiDocument).read(DOCS_API, "http://x");
    expect(html).not.toMatch(/<img|onerror='/);
    expect(html).toContain("&lt;img src=x onerror=&#39;a&#39;&gt;&amp;amp;");
    expect(escapeHtml('<a href="x">\'&')).toBe("&lt;a href=&quot;x&quot;&gt;&#39;&amp;");
  });
});

describe("Markdown", () => {
  const paths = new Map([
    ["docs/b.md", "/docs/b"],
    ["docs/images/c.png", "/docs/images/c.png"],
  ]);
  const render = (markdown: string): string =>
    renderMarkdown(`# Title\n\n${markdown}`, { file: "docs/how-to/a.md", paths }).html.trim();

  it.each([
    ["[b](../b.md#x)", '<a href="/docs/b#x">b</a>'],
    ["![a <b>](../images/c.png)", '<img src="/docs/images/c.png" alt="a &lt;b&gt;">'],
    ["[the log](../../src/log.ts)", "the log (<code>src/log.ts</code>)"],
    ["[`log.ts`](../../src/log.ts)", "<code>src/log.ts</code>"],
    [
      '<!-- hidden -->\n<a id="old"></a>a<!-- hidden --> `<!-- b -->`',
      '<a id="old"></a>a <code>&lt;!-- b --&gt;</code>',
    ],
  ])("renders %j", (markdown, html) => {
    expect(render(markdown)).toBe(`<p>${html}</p>`);
  });

  it("numbers repeated headings as GitHub does", () => {
    expect(idsOf(render("## Logs\n\n## Logs\n\n## Title"))).toEqual(["logs", "logs-1", "title-1"]);
  });

  it("shows HTML, unknown images and links to other sites as text", () => {
    const markdown =
      "<div>\n\n<code><b>a</b></code> &lt; ![b](b.png) [c](javascript:c) <https://example.org> https://example.org <a id='a' href='b'></a>";
    const main = render(markdown);
    expect(main).not.toMatch(/<(?:div|b|img|a)\b/);
    expect(main).toContain("&lt;code&gt;&lt;b&gt;a&lt;/b&gt;&lt;/code&gt; &amp;lt;");
  });
});

describe("the type of a problem", () => {
  it.each(CODES)("of %s leads to a section that says what it means", async (code) => {
    const type = new URL(problemType(code), "http://127.0.0.1:4000/v1/counters/x");
    const html = await pageAt(type.pathname);
    expect(idsOf(html)).toContain(type.hash.slice(1));
    const section = html.slice(html.indexOf(`<h2 id="${type.hash.slice(1)}"`)).split("</pre>", 1)[0] ?? "";
    expect(section).toContain(escapeHtml(ERRORS[code].title));
    expect(section).toContain(`<strong>Status:</strong> ${ERRORS[code].status}</li>`);
    expect(section).toContain("<strong>What to do:</strong>");
  });

  it("is the same on the page as in the answer", async () => {
    const problem = await expectRefusal(await get(makeBench(), "/nowhere"), "ROUTE_NOT_FOUND");
    expect(await pageAt(ERRORS_PATH)).toContain(escapeHtml(`"type": "${String(problem["type"])}"`));
  });
});

describe("GET /", () => {
  it("names every route, but for the pages, the forms of other services, and what nodes ask each other", async () => {
    const help = await (await get(makeBench(), "/")).text();
    const apart = ["Pages", "Forms of other services"];
    for (const { path, tag, needs } of OPERATIONS) {
      if (apart.includes(tag) || needs !== undefined || path === "/v1/operations") continue;
      // Of a member's paths only what comes behind is repeated.
      const [, tail] = /^\/v1\/cluster\/members\/:id(\/.*)$/.exec(path) ?? [];
      expect(help).toContain(tail ?? pathTemplate(path));
    }
  });
});

describe("docs/reference/api.md", () => {
  it("is what `npm run docs` writes", () => {
    expect(readFileSync(API_FILE, "utf8")).toBe(generatedApi());
    expect(readFileSync(REDIS_FILE, "utf8")).toBe(generatedRedis());
  });
});
