/** The pages below /docs: complete, linked, escaped, and without external resources. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { describe, expect, it } from "vitest";
import { diagramSources } from "../../../scripts/docs/diagrams.ts";
import { generatedApi, generatedRedis, REDIS_FILE } from "../../../scripts/docs/write.ts";
import { ERRORS_PATH, problemType } from "../../../src/api/http/problem.ts";
import type { Api } from "../../../src/api/index.ts";
import { API_FILE, FEATURE_PAGES } from "../../../src/api/reference/api-pages.ts";
import { renderMarkdown } from "../../../src/api/reference/docs-html.ts";
import { apiMarkdown } from "../../../src/api/reference/docs-markdown.ts";
import { ManualPages } from "../../../src/api/reference/docs-page.ts";
import { schemaSections } from "../../../src/api/reference/docs-schemas.ts";
import type { SearchEntry } from "../../../src/api/reference/docs-search.ts";
import { completePage, escapeHtml } from "../../../src/api/reference/docs-text.ts";
import { loadManual } from "../../../src/api/reference/manual-files.ts";
import type { JsonSchema, OpenApiDocument } from "../../../src/api/reference/openapi-document.ts";
import { pathTemplate } from "../../../src/api/route.ts";
import { SCHEME } from "../../../src/api/steps/forward.ts";
import { ERRORS, type ErrorCode } from "../../../src/base/index.ts";
import { ROOT } from "../../repo/docs/blocks.ts";
import { findManualProblems, idsOf, manualPages } from "../../repo/docs/crawl.ts";
import { requires } from "../../support/capability.ts";
import { checkOutRelease, RELEASE_3_0 } from "../../support/released.ts";
import { DOCUMENT } from "../kits/contract.ts";
import { expectRefusal, get, makeBench } from "../kits/kit.ts";
import { OPERATIONS } from "../kits/operations-list.ts";

const PAGES = [...manualPages(), ERRORS_PATH, "/docs/", "/docs/machines", "/docs/security", "/docs/metrics"];
const DOCS_API = "/docs/reference/api";
const COUNTERS_API = "/docs/reference/api-counters";
const OTHER_API = "/docs/reference/api-other";
const FEATURE_PATHS = FEATURE_PAGES.map(({ file }) => `/${file.replace(/\.md$/, "")}`);
const CODES = Object.keys(ERRORS) as ErrorCode[];

let shared: Api | undefined;

/** The tests share a node, because a node renders each page only once. */
async function request(path: string, init?: RequestInit): Promise<Response> {
  shared ??= makeBench().api;
  return shared.request(path, init);
}

async function pageAt(path: string): Promise<string> {
  const response = await request(path);
  expect(response.status).toBe(200);
  return response.text();
}

function withoutTags(html: string): string {
  return html.replace(/<[^>]*>/g, "");
}

/** Every tag of a page in order: a name, `/` before it where it closes. */
function tagsOf(html: string): string[] {
  return [...html.matchAll(/<(\/?[a-z][a-z0-9]*)\b(?:\s+[a-zA-Z0-9-]+="[^"<>]*")*\s*>/g)].map(
    ([, name = ""]) => name,
  );
}

/** The text of each heading, by each of its ids. */
function headingsOf(html: string): Map<string, string> {
  return new Map(
    [...html.matchAll(/<h[2-6] .*/g)].flatMap(([heading]) =>
      idsOf(heading).map((id) => [id, withoutTags(heading)] as const),
    ),
  );
}

const VOID = new Set(["meta", "link", "br", "wbr", "hr", "img", "input"]);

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

describe.each(PAGES)("the manual page %s", (path) => {
  it("is well-formed HTML, with balanced tags and no unescaped <", async () => {
    const html = await pageAt(path);
    expect(unclosed(html)).toEqual([]);
    expect(html.match(/</g)?.length).toBe(tagsOf(html).length + "<!".length - 1);
    expect(html).toMatch(/^<!doctype html>\n<html lang="en">/);
  });

  it("has no two HTML elements with the same id", async () => {
    const html = await pageAt(path);
    const ids = idsOf(html);
    expect(ids.filter((id, index) => ids.indexOf(id) !== index)).toEqual([]);
    for (const [, ids = ""] of html.matchAll(/aria-labelledby="([^"]*)"/g))
      expect(idsOf(html)).toContain(ids);
  });

  it("has no inline script or style, and loads nothing from other sites", async () => {
    const response = await request(path);
    const html = await response.text();
    const tags = html.match(/<[^>]*>/g)?.join("");
    expect(tags).not.toMatch(/<style|\sstyle=|\son[a-z]+=|src=(?!"[./]+docs\/(?:images\/|script\.js"))/);
    expect(html.match(/<script.*/g)).toEqual([
      expect.stringMatching(/ src="[./]+docs\/script\.js"><\/script>$/),
    ]);
    // A link that starts with a slash would leave a proxy's sub-path.
    expect(html).not.toMatch(/href="(?:https?:|\/)/);
    expect(response.headers.get("content-security-policy")).toBe(
      "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self' data:; " +
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    );
    expect(response.headers.get("content-type")).toBe("text/html; charset=utf-8");
  });

  it("has one h1, and skips no heading level", async () => {
    const html = await pageAt(path);
    const levels = [...html.matchAll(/<h([1-6])\b/g)].map(([, level]) => Number(level));
    expect(levels.filter((level) => level === 1)).toHaveLength(1);
    for (const [at, level] of levels.entries()) expect(level - (levels[at - 1] ?? 0)).toBeLessThanOrEqual(1);
    expect(html.match(/<main\b/g)).toHaveLength(1);
  });

  it("is served unchanged if the URL has unknown query parameters such as utm_source", async () => {
    expect(await pageAt(`${path}?utm_source=chat&next=/a/b`)).toBe(await pageAt(path));
  });
});

describe("the manual", () => {
  it("serves every page, and has no broken link, anchor or image", async () => {
    expect(await findManualProblems(request)).toEqual([]);
  });

  it("is reported as broken by the crawler if a page, an image or an anchor is missing", async () => {
    const problems = await findManualProblems(async (path) => {
      if (path === "/docs/how-to/stock" || path.endsWith(".png")) return new Response("", { status: 404 });
      const response = await request(path);
      return new Response(
        (await response.text()).replace(/ id="(?:limit-reached|raftallydiskfull)"/, ""),
        response,
      );
    });
    expect(problems).toContain("/docs links to /docs/how-to/stock: status 404");
    expect(problems).toContain(
      "/docs/operations/full-disk links to /docs/operations/alerts#raftallydiskfull: no such anchor",
    );
    expect(problems).toContain(
      "/docs/reference/api-counters links to /docs/errors#limit-reached: no such anchor",
    );
    expect(problems.join("\n")).toMatch(/\.png: status 404/);
  });

  it("shows every page of its table of contents in a page's navigation menu, and marks the current page", async () => {
    const html = await pageAt("/docs/how-to/stock");
    const menu = html.slice(html.indexOf('<nav id="manual-menu"'));
    const index = /<main.*<\/main>/s.exec(await pageAt("/docs"))?.[0] ?? "";
    const listed = [...index.matchAll(/<li><a href="\.\/([^"]+")/g)].map(([, path]) => `href="../../${path}`);
    expect(listed.length).toBeGreaterThan(40);
    expect(listed.filter((href) => !menu.includes(href))).toEqual([]);
    expect(menu.match(/href="[^"]+" aria-current/g)).toEqual(['href="../../docs/how-to/stock" aria-current']);
  });

  it.each([
    "/docs/nothing",
    "/docs/how-to/nothing",
    "/docs/how-to/stock.md",
    "/docs/images/nothing.png",
    "/docs/..%2Fpackage.json",
    "/docs/examples/kubernetes/secret.yaml",
  ])("responds with 404 for %s", async (path) => {
    await expectRefusal(await get(makeBench(), path), "ROUTE_NOT_FOUND");
  });
});

describe("the manual's search index", () => {
  const entries = async (): Promise<SearchEntry[]> => JSON.parse(await pageAt("/docs/search.json"));

  it("has exactly one entry for each page and for each heading on it", async () => {
    const ids = (await entries()).map(({ id }) => `/${id}`);
    expect(new Set(ids).size).toBe(ids.length);
    for (const path of [...manualPages(), ERRORS_PATH]) {
      const headings = [...(await pageAt(path)).matchAll(/<h[2-6] id="([^"]+)"/g)];
      expect(ids.filter((id) => id.split("#")[0] === path)).toEqual([
        path,
        ...headings.map(([, id]) => `${path}#${id}`),
      ]);
    }
  });

  it("has the text of prose and code, without markup", async () => {
    const entry = (await entries()).find(({ id }) => id === "docs/reference/api-counters#setCounter");
    expect(entry).toMatchObject({ page: "HTTP API: writing counters", heading: "PUT /v1/counters/{key}" });
    expect(entry?.text).toContain(`curl -L -X PUT --json '{"value":5}' /v1/counters/visits`);
    expect(entry?.text).toContain("Send * to write only");
    expect(entry?.text).toContain("Request body: SetBody. {");
  });

  it("is compressed for a client that accepts gzip", async () => {
    const response = await request("/docs/search.json", { headers: { "Accept-Encoding": "br, gzip" } });
    expect(response.headers.get("content-encoding")).toBe("gzip");
    expect(JSON.parse(gunzipSync(await response.arrayBuffer()).toString())).toEqual(await entries());
  });
});

describe("the manual's Mermaid diagrams", () => {
  it("have all been rendered by `npm run docs`", () => {
    const { diagrams } = loadManual();
    expect(diagramSources().filter((source) => !diagrams.has(source))).toEqual([]);
  });

  it("are served as SVG, without their source text", async () => {
    const html = await pageAt("/docs/internals/architecture");
    expect(html).toMatch(/<svg [^>]*aria-label="Diagram: [^"]*client/);
    expect(withoutTags(html)).not.toContain("sequenceDiagram");
  });
});

describe("the API reference", () => {
  async function allPages(headers: Record<string, string>): Promise<string> {
    const responses = await Promise.all(FEATURE_PATHS.map((path) => request(path, { headers })));
    return (await Promise.all(responses.map((response) => response.text()))).join("");
  }

  const curlUrls = (html: string): string[] =>
    [...html.matchAll(/<pre>(.*)<\/pre>/g)].flatMap(
      ([, code = ""]) => /^curl .*\b(\w+:\/\/[^/]+)\//.exec(withoutTags(code))?.[1] ?? [],
    );

  it("has a section for each route, with a curl example that uses the requested host", async () => {
    const html = await allPages({ Host: "count.example:4001" });
    for (const { id } of OPERATIONS) expect(html).toContain(`<h3 id="${id}">`);
    expect(curlUrls(html)).toEqual(OPERATIONS.map(() => "http://count.example:4001"));
  });

  it("uses https in the curl examples when it is served over TLS", async () => {
    const html = await allPages({ Host: "count.example:4001", [SCHEME]: "https" });
    expect(curlUrls(html)).toEqual(OPERATIONS.map(() => "https://count.example:4001"));
  });

  it("has the routes for web pages and for compatibility with other services on a separate page, and lists all others on the first page", async () => {
    const apart = OPERATIONS.filter(({ tag }) => ["Pages", "Forms of other services"].includes(tag));
    const other = await pageAt(OTHER_API);
    expect(OPERATIONS.filter(({ id }) => other.includes(`<h3 id="${id}">`))).toEqual(apart);
    const listed = (await pageAt(DOCS_API)).match(/<li><a href="[^"]+"><code>[A-Z]+ \//g);
    expect(listed).toHaveLength(OPERATIONS.length - apart.length);
  });

  it.each([
    ["post-v1counterskeyincrement", "counters"],
    ["get-v1counterskeyholds", "holds"],
    ["get-v1policiespolicygate", "limits"],
    ["put-v1policiespolicy", "policies"],
    ["get-v1policiespolicysubjectssubjectgrants", "grants"],
    ["get-v1policiespolicysubjectssubjectbudgets", "budgets"],
    ["usagerow", "usage"],
    ["closedperiod", "webhooks"],
  ])("has the section #%s on the page of its feature, api-%s", async (id, page) => {
    expect(idsOf(await pageAt(`${DOCS_API}-${page}`))).toContain(id);
  });

  it("puts a new route whose path no page names on the page of its tag", () => {
    const paths = { ...DOCUMENT.paths, "/v1/novelty": DOCUMENT.paths["/v1/usage"] ?? {} };
    const pages = [...apiMarkdown({ ...DOCUMENT, paths }, "", "")];
    const files = pages.filter(([, text]) => text.includes("### GET /v1/novelty")).map(([file]) => file);
    expect(files).toEqual(["docs/reference/api-usage.md"]);
  });

  it("leads from each anchor that its single page had in 3.0.0 to the same heading", async (context) => {
    requires(context, "history");
    const folder = join(checkOutRelease(RELEASE_3_0.commit), "src/api");
    const { openApiDocument } = await import(join(folder, "reference/openapi.ts"));
    const { ROUTES } = await import(join(folder, "routes/all.ts"));
    const released = await import(join(folder, "reference/docs-markdown.ts"));
    const { main } = released.apiMarkdown(openApiDocument("3.0.0", ROUTES), "");
    const before = headingsOf(renderMarkdown(main, { file: API_FILE, paths: new Map() }).html);
    expect(before.size).toBeGreaterThan(400);
    const html = await pageAt(DOCS_API);
    const pages = new Map([[DOCS_API, headingsOf(html)]]);
    for (const path of FEATURE_PATHS) pages.set(path, headingsOf(await pageAt(path)));
    const after = before.keys().map((id) => {
      const href = new RegExp(`<a id="${id}" href="([^"]+)"`).exec(html)?.[1] ?? `#${id}`;
      const { pathname, hash } = new URL(href, `http://node${DOCS_API}`);
      return [id, pages.get(pathname)?.get(hash.slice(1))] as const;
    });
    expect(new Map(after)).toEqual(before);
  });

  it("lists for each route exactly the error codes that the route declares, by name or through a named group of errors", () => {
    const all = [...apiMarkdown(DOCUMENT, "", "").values()].join("\n");
    const lineOf = (text: string, start: string): string | undefined =>
      text.split("\n").find((line) => line.startsWith(start));
    for (const { id, errors } of OPERATIONS) {
      const section = all.split(/^##+ /m).find((text) => text.includes(`{#${id}}`)) ?? "";
      const line =
        lineOf(section, "Errors: ") ?? lineOf(all.slice(all.indexOf("## Pages")), "Errors: ") ?? "";
      const expanded = line.replace(/\*\w+\*/g, (group) => lineOf(all, `- ${group}: `) ?? "");
      expect([id, new Set(expanded.match(/(?<=`)[A-Z_]+(?=`)/g))]).toEqual([id, new Set(errors)]);
    }
  });

  it("includes every field, constant and description of each OpenAPI schema, in the schema's section or in one that it links to", () => {
    const sections = schemaSections(Object.entries(DOCUMENT.components.schemas));
    for (const [name, schema] of Object.entries(DOCUMENT.components.schemas)) {
      const own = sections.get(name) ?? "";
      const linked = [...own.matchAll(/as in \[(\w+)\]/g)].map(([, source = ""]) => sections.get(source));
      const text = [own, ...linked].join("\n");
      for (const field of Object.keys(schema.properties ?? {}))
        expect(own).toMatch(new RegExp(`^- .*\`${field}\\??\``, "m"));
      const missing: unknown[] = [];
      JSON.stringify(schema, function (this: JsonSchema, key, value) {
        // The description of a list or map of plain values also covers those values.
        if (
          ["items", "additionalProperties"].includes(key) &&
          this.description &&
          !value.properties &&
          !value.oneOf &&
          !value.anyOf
        )
          return undefined;
        if (key === "description" && typeof value === "string" && !text.includes(value)) missing.push(value);
        if (key === "const" && !text.includes(JSON.stringify(value))) missing.push(value);
        return value;
      });
      expect([name, missing]).toEqual([name, []]);
    }
  });

  it("does not echo a Host header that contains markup characters", async () => {
    const html = completePage(
      `${await new ManualPages(DOCUMENT).read(COUNTERS_API)}`,
      'http://x"><b>',
      COUNTERS_API,
    );
    expect(html).not.toContain('"><b>');
    const odd = await makeBench().api.request(COUNTERS_API, { headers: { Host: "a&b" } });
    expect(withoutTags(await odd.text())).toContain("http://127.0.0.1:4000/");
  });

  it("escapes HTML that appears in the OpenAPI document", async () => {
    const hostile: unknown = JSON.parse(
      JSON.stringify(DOCUMENT)
        .replaceAll("counter", "<img src=x onerror='a'>&amp;")
        .replaceAll("Add", "</p>"),
    );
    const pages = new ManualPages(hostile as OpenApiDocument);
    const html = (await Promise.all([DOCS_API, ...FEATURE_PATHS].map((path) => pages.read(path)))).join("");
    expect(html).not.toMatch(/<img|onerror='/);
    expect(html).toContain("&lt;img src=x onerror=&#39;a&#39;&gt;&amp;amp;");
    expect(escapeHtml('<a href="x">\'&')).toBe("&lt;a href=&quot;x&quot;&gt;&#39;&amp;");
  });
});

describe("the manual's Markdown renderer", () => {
  const paths = new Map([
    ["docs/b.md", "/docs/b"],
    ["docs/images/c.png", "/docs/images/c.png"],
  ]);
  const render = (markdown: string): string =>
    renderMarkdown(`# Title\n\n${markdown}`, { file: "docs/how-to/a.md", paths }).html.trim();

  it.each([
    ["a link to a .md file as a /docs URL", "[b](../b.md#x)", '<a href="/docs/b#x">b</a>'],
    [
      "an image with its /docs URL and escaped alt text",
      "![a <b>](../images/c.png)",
      '<img src="/docs/images/c.png" alt="a &lt;b&gt;">',
    ],
    [
      "a link to a source file as its text and path",
      "[the log](../../src/log.ts)",
      "the log (<code>src/log.ts</code>)",
    ],
    [
      "a link to a source file as only its path if the link's text is the file name",
      "[`log.ts`](../../src/log.ts)",
      "<code>src/log.ts</code>",
    ],
    [
      "text without its HTML comments, except those in code",
      "<!-- hidden -->\na<!-- hidden --> `<!-- b -->`",
      "a <code>&lt;!-- b --&gt;</code>",
    ],
  ])("renders %s", (_, markdown, html) => {
    expect(render(markdown)).toBe(`<p>${html}</p>`);
  });

  it.each([
    ["json", '{"a":"<b>"}', '<span class="str">&quot;&lt;b&gt;&quot;</span>'],
    ["ts", "const a = 1;", '<span class="kwd">const</span>'],
    ["sh", "curl x # why", '<span class="cmnt"># why</span>'],
    [
      "",
      "$ curl \\\n  -L\ntrue <b>",
      '$ <kbd><span class="func">curl</span> \\\n <span class="kwd"> -L</span></kbd>\ntrue &lt;b&gt;</code>',
    ],
    ["text", "const <b>", "<code>const &lt;b&gt;</code>"],
    ["mermaid", "a --> b", "<code>a --&gt; b</code>"],
  ])(
    "renders a code block with the language tag %j, highlighted if the language is supported, without changing its text",
    (language, code, html) => {
      const block = render(`\`\`\`${language}\n${code}\n\`\`\``);
      expect(block).toContain(html);
      expect(withoutTags(block)).toBe(escapeHtml(code));
    },
  );

  it("gives repeated headings the anchors logs, logs-1 and so on, as GitHub does", () => {
    expect(idsOf(render("## Logs\n\n## Logs\n\n## Title"))).toEqual(["logs", "logs-1", "title-1"]);
  });

  it("renders raw HTML, unknown images and links to other sites as plain text, not as elements", () => {
    const markdown =
      "<div>\n\n<code><b>a</b></code> &lt; ![b](b.png) [c](javascript:c) <https://example.org> https://example.org <a id='a' href='b'></a>";
    const main = render(markdown);
    expect(main).not.toMatch(/<(?:div|b|img|a)\b/);
    expect(main).toContain("&lt;code&gt;&lt;b&gt;a&lt;/b&gt;&lt;/code&gt; &amp;lt;");
  });
});

describe("the type URL of an error response", () => {
  it.each(CODES)("for %s links to the section of the manual that explains the error", async (code) => {
    const type = new URL(problemType(code), "http://127.0.0.1:4000/v1/counters/x");
    const html = await pageAt(type.pathname);
    expect(idsOf(html)).toContain(type.hash.slice(1));
    const section = html.slice(html.indexOf(`<h2 id="${type.hash.slice(1)}"`)).split("</pre>", 1)[0] ?? "";
    expect(section).toContain(escapeHtml(ERRORS[code].title));
    expect(section).toContain(`<strong>Status:</strong> ${ERRORS[code].status}</li>`);
    expect(section).toContain("<strong>What to do:</strong>");
  });

  it("is the same in the manual's example as in a real response", async () => {
    const problem = await expectRefusal(await get(makeBench(), "/nowhere"), "ROUTE_NOT_FOUND");
    expect(withoutTags(await pageAt(ERRORS_PATH))).toContain(
      escapeHtml(`"type": "${String(problem["type"])}"`),
    );
  });
});

describe("GET /", () => {
  it("lists every route, except pages, compatibility routes and internal routes", async () => {
    const help = await (await get(makeBench(), "/")).text();
    const apart = ["Pages", "Forms of other services"];
    for (const { path, tag, needs } of OPERATIONS) {
      if (apart.includes(tag) || needs !== undefined) continue;
      // Of a member's paths only what comes behind is repeated.
      const [, tail] = /^\/v1\/cluster\/members\/:id(\/.*)$/.exec(path) ?? [];
      expect(help).toContain(tail ?? pathTemplate(path));
    }
  });
});

describe("each generated page of docs/reference", () => {
  it("is what `npm run docs` writes", () => {
    for (const [file, text] of generatedApi()) expect(readFileSync(join(ROOT, file), "utf8")).toBe(text);
    expect(readFileSync(REDIS_FILE, "utf8")).toBe(generatedRedis());
  });
});
