import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { brotliCompressSync, brotliDecompressSync, gunzipSync } from "node:zlib";
import { request } from "undici";
import { afterAll, describe, expect, it } from "vitest";
import { type ApiServer, type PageOptions, serveApi } from "../../../src/api/index.ts";
import { Authenticator } from "../../../src/node/access/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { type Bench, makeBench } from "../kits/kit.ts";
import { MemoryService } from "../kits/memory-service.ts";

const HTML = "<!doctype html><html><head><title>Raftally</title></head><body></body></html>";
const SCRIPT = "console.log('counting');\n".repeat(50);
const BROWSER = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8";
const CONTROL = { url: "http://127.0.0.1:4200", token: "0123456789abcdef" };

const folders: string[] = [];
const servers: ApiServer[] = [];
afterAll(async () => {
  for (const server of servers) await server.close(0);
  for (const folder of folders) rmSync(folder, { recursive: true });
});

/** What a build leaves behind. */
function builtPage(): string {
  const folder = mkdtempSync(join(tmpdir(), "raftally-page-"));
  folders.push(folder);
  mkdirSync(join(folder, "assets"));
  writeFileSync(join(folder, "index.html"), HTML);
  writeFileSync(join(folder, "assets", "index-AbC123.js"), SCRIPT);
  writeFileSync(join(folder, "assets", "index-AbC123.js.br"), brotliCompressSync(SCRIPT));
  writeFileSync(join(folder, "assets", "style-XyZ.css"), "a{}");
  writeFileSync(join(folder, "assets", "secret.key"), "not a part of the page");
  return folder;
}

function pageBench(page: Partial<PageOptions> = {}): Bench {
  return makeBench({ page: { directory: builtPage(), ...page } });
}

function ask(bench: Bench, path: string, headers: Readonly<Record<string, string>> = {}): Promise<Response> {
  return Promise.resolve(bench.api.request(path, { headers }));
}

/** Over a real socket, which is what tells who is asking. */
async function fetchPage(
  bench: Bench,
  host: string,
): Promise<{ readonly html: string; readonly policy: string; readonly control: unknown }> {
  const server = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
  servers.push(server);
  const url = `http://127.0.0.1:${server.port}`;
  const page = await request(`${url}/`, { headers: { accept: BROWSER, host } });
  const control = await request(`${url}/v1/control`, { headers: { host } });
  return {
    html: await page.body.text(),
    policy: String(page.headers["content-security-policy"]),
    control: await control.body.json(),
  };
}

describe.each(["/counters", "/counters?key=a%2Fb", "/limits", "/subjects", "/operations"])(
  "the dashboard view %s",
  (path) => {
    it("serves the same HTML and Content-Security-Policy as /", async () => {
      const bench = pageBench();
      const [view, root] = [await ask(bench, path), await ask(bench, "/", { accept: BROWSER })];
      expect(await view.text()).toBe(await root.text());
      expect(view.headers.get("content-security-policy")).toBe(root.headers.get("content-security-policy"));
      expect((await ask(bench, path, { "if-none-match": view.headers.get("etag") ?? "" })).status).toBe(304);
    });

    it("is served without a token, even when the API requires one", async () => {
      const bench = pageBench();
      await bench.service.write({ operation: { kind: "setting", name: "access", value: '{"may":{}}' } });
      expect((await ask(bench, "/v1/counters")).status).toBe(401);
      expect((await ask(bench, path)).status).toBe(200);
    });
  },
);

describe("GET /", () => {
  it.each([BROWSER, "*/*"])(
    "responds 200 despite an unknown query parameter such as utm_source, with Accept: %s",
    async (accept) => {
      expect((await ask(pageBench(), "/?utm_source=chat", { accept })).status).toBe(200);
    },
  );

  it("serves the dashboard's HTML to a browser", async () => {
    const response = await ask(pageBench(), "/", { accept: BROWSER });
    expect(response.status).toBe(200);
    expect(response.headers.get("content-type")).toBe("text/html; charset=utf-8");
    expect(response.headers.get("vary")).toContain("Accept");
    expect(await response.text()).toBe(HTML);
  });

  it.each([["*/*"], ["text/plain"], ["application/json"], ["text/html;q=0, */*"]])(
    "serves the plain-text help for Accept: %s",
    async (accept) => {
      const response = await ask(pageBench(), "/", { accept });
      expect(response.headers.get("content-type")).toContain("text/plain");
      expect(await response.text()).toContain("/v1/counters/{key}/increment");
    },
  );

  it("does not hang on an Accept header with a long run of white space", async () => {
    const accept = `text/html${"\t".repeat(15_000)}x`;
    const bench = pageBench();
    // An expression that looks for a semicolon after every tab needs five minutes for these requests.
    for (let round = 0; round < 1_500; round++) expect((await ask(bench, "/", { accept })).status).toBe(200);
  });

  it("serves the plain-text help to a browser too if the dashboard is not built", async () => {
    const bench = makeBench({ page: { directory: join(tmpdir(), "raftally-no-such-page") } });
    expect(await (await ask(bench, "/", { accept: BROWSER })).text()).toContain("POST /v1/counters");
    expect((await ask(bench, "/assets/index-AbC123.js")).status).toBe(404);
  });

  it("is sent with no-cache, and gets 304 for a matching ETag", async () => {
    const bench = pageBench();
    const first = await ask(bench, "/", { accept: BROWSER });
    expect(first.headers.get("cache-control")).toBe("no-cache");
    const etag = first.headers.get("etag") ?? "";
    const again = await ask(bench, "/", { accept: BROWSER, "if-none-match": `"other", ${etag}` });
    expect(again.status).toBe(304);
    expect(await again.text()).toBe("");
    expect((await ask(bench, "/", { accept: BROWSER, "if-none-match": '"other"' })).status).toBe(200);
  });
});

describe("the dashboard's Content-Security-Policy", () => {
  it("forbids inline and foreign scripts, framing and form submissions", async () => {
    const response = await ask(pageBench(), "/", { accept: BROWSER });
    const policy = response.headers.get("content-security-policy") ?? "";
    for (const part of [
      "default-src 'none'",
      "script-src 'self'",
      "style-src 'self'",
      "base-uri 'none'",
      "form-action 'none'",
      "frame-ancestors 'none'",
    ]) {
      expect(policy.split("; ")).toContain(part);
    }
    expect(policy).not.toContain("unsafe");
    expect(response.headers.get("x-content-type-options")).toBe("nosniff");
    expect(response.headers.get("referrer-policy")).toBe("no-referrer");
  });

  it("allows connections only to the current cluster members", async () => {
    const bench = pageBench();
    const status = bench.service.status();
    const member = (id: string, api: string) => ({ id: nodeId(id), incarnation: "", peer: "", api });
    const members = [member("n1", "https://a.example:4000"), member("n2", "https://b.example/base")];
    const configuration = { ...status.configuration, members };
    bench.service.status = () => ({ ...status, apiUrl: "https://a.example:4000", configuration });
    const response = await ask(bench, "/", { accept: BROWSER });
    expect(response.headers.get("content-security-policy")?.split("; ")).toContain(
      "connect-src 'self' https://a.example:4000 https://b.example",
    );
  });

  it("allows an IPv6 member by scheme and port, because CSP cannot express the address", async () => {
    const bench = pageBench();
    const status = bench.service.status();
    const member = (id: string, api: string) => ({ id: nodeId(id), incarnation: "", peer: "", api });
    const members = [member("n1", "http://[2001:db8::1]:4000"), member("n2", "https://[2001:db8::2]")];
    const configuration = { ...status.configuration, members };
    bench.service.status = () => ({ ...status, apiUrl: "http://[2001:db8::1]:4000", configuration });
    const response = await ask(bench, "/", { accept: BROWSER });
    expect(response.headers.get("content-security-policy")?.split("; ")).toContain(
      "connect-src 'self' http://*:4000 https://*",
    );
  });

  it("allows any loopback port in a local cluster, because a replaced member gets a new port", async () => {
    const bench = pageBench();
    const status = bench.service.status();
    bench.service.status = () => ({ ...status, apiUrl: "http://127.0.0.1:4001" });
    const response = await ask(bench, "/", { accept: BROWSER });
    expect(response.headers.get("content-security-policy")).toContain("http://127.0.0.1:*");
  });
});

describe("the URL and token of the server that lets the dashboard kill and restart a local cluster's nodes", () => {
  it("are served to a loopback client, and the dashboard's CSP allows that URL", async () => {
    const { control, html, policy } = await fetchPage(pageBench({ control: CONTROL }), "127.0.0.1:4000");
    expect(control).toEqual({ beyondLoopback: false, local: CONTROL });
    expect(policy).toContain("http://127.0.0.1:4200");
    expect(html).toBe(HTML);
  });

  it.for([
    ["anywhere", "evil.example:4000"],
    ["network", "raftally:4000"],
  ] as const)(
    "are withheld even under %s if the Host is %s, against DNS rebinding",
    async ([anonymousFrom, host]) => {
      const access = new Authenticator(new MemoryService(), [], { anonymousFrom });
      const bench = makeBench({ access, page: { directory: builtPage(), control: CONTROL } });
      const { control, policy } = await fetchPage(bench, host);
      expect(control).toEqual({ beyondLoopback: false });
      expect(policy).not.toContain("4200");
    },
  );

  it("are withheld if the client's address is unknown", async () => {
    const response = await ask(pageBench({ control: CONTROL }), "/v1/control", { host: "localhost" });
    expect(await response.json()).toEqual({ beyondLoopback: false });
  });

  it("are absent from /v1/control on a node outside such a cluster, which reports only whether it listens beyond loopback", async () => {
    const response = await ask(pageBench({ beyondLoopback: true }), "/v1/control");
    expect(await response.json()).toEqual({ beyondLoopback: true });
    expect(response.headers.get("cache-control")).toBe("no-store");
  });
});

describe("the dashboard's static assets", () => {
  it("are cached as immutable for a year", async () => {
    const response = await ask(pageBench(), "/assets/index-AbC123.js");
    expect(response.headers.get("cache-control")).toBe("public, max-age=31536000, immutable");
    expect(response.headers.get("content-type")).toBe("text/javascript; charset=utf-8");
    expect(await response.text()).toBe(SCRIPT);
  });

  it.each([
    ["br, gzip", "br", brotliDecompressSync],
    ["gzip, deflate", "gzip", gunzipSync],
    ["br;q=0, gzip", "gzip", gunzipSync],
  ])("are compressed for Accept-Encoding: %s", async (accepted, encoding, expand) => {
    const response = await ask(pageBench(), "/assets/index-AbC123.js", { "accept-encoding": accepted });
    expect(response.headers.get("content-encoding")).toBe(encoding);
    const bytes = Buffer.from(await response.arrayBuffer());
    expect(response.headers.get("content-length")).toBe(String(bytes.length));
    expect(expand(bytes).toString("utf8")).toBe(SCRIPT);
  });

  it("have a different ETag for each content encoding", async () => {
    const bench = pageBench();
    const tags = await Promise.all(
      ["br", "gzip", "identity"].map(async (encoding) => {
        const response = await ask(bench, "/assets/index-AbC123.js", { "accept-encoding": encoding });
        expect(response.headers.get("vary")).toBe("Accept-Encoding");
        return response.headers.get("etag");
      }),
    );
    expect(new Set(tags).size).toBe(3);
  });

  it.each([
    "/assets/secret.key",
    "/assets/index-AbC123.js.br",
    "/assets/..%2Findex.html",
    "/assets/%2e%2e%2fpackage.json",
    "/assets/gone.js",
  ])("do not include other, missing or outside files, so %s gets 404", async (path) => {
    const response = await ask(pageBench(), path);
    expect(response.status).toBe(404);
    expect(await response.json()).toMatchObject({ code: "ROUTE_NOT_FOUND" });
  });

  it("refuse POST with 405", async () => {
    const response = await pageBench().api.request("/assets/style-XyZ.css", { method: "POST" });
    expect(response.status).toBe(405);
  });
});
