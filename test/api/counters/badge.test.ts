import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { type Bench, expectRefusal, get, makeBench, message } from "../kits/kit.ts";

let bench: Bench;
beforeEach(() => {
  bench = makeBench({ badges: true });
});

function stored(key = "home"): bigint | undefined {
  return bench.service.counter(key)?.value;
}

describe("an SVG hit-counter badge", () => {
  it("counts the request and shows the number", async () => {
    await get(bench, "/hit/home.svg");
    const response = await get(bench, "/hit/home.svg");
    expect(response.status).toBe(200);
    expect(response.headers.get("content-type")).toBe("image/svg+xml; charset=utf-8");
    expect(response.headers.get("cache-control")).toContain("no-store");
    expect(response.headers.get("x-content-type-options")).toBe("nosniff");
    expect(response.headers.get("content-security-policy")).toMatch(/^default-src 'none'.*sandbox$/);
    const picture = await response.text();
    expect(picture).toMatch(
      /^<svg xmlns="http:\/\/www\.w3\.org\/2000\/svg" width="\d+" height="20" role="img" aria-label="visits: 2">/,
    );
    expect(picture).toContain(">visits</text>");
    expect(picture).toContain(">2</text>");
    expect(stored()).toBe(2n);
  });

  it("shows exactly 2^53 + 1 after it increments a counter that was set to 2^53", async () => {
    await bench.service.write({ operation: { kind: "set", key: "a/b.svg", value: 9_007_199_254_740_992n } });
    expect(await (await get(bench, "/hit/a%2Fb.svg.svg")).text()).toContain(">9007199254740993</text>");
  });

  it("gets a 404 that explains the cause if a proxy has decoded a slash in its key", async () => {
    await expectRefusal(
      await get(bench, "/hit/a/b.svg"),
      "ROUTE_NOT_FOUND",
      message("decoded slash", "/hit/a/b.svg"),
    );
  });

  it("does not count a HEAD request or a browser's prefetch", async () => {
    await get(bench, "/hit/home.svg");
    const head = await bench.api.request("/hit/home.svg", { method: "HEAD" });
    expect([head.status, head.headers.get("content-type")]).toEqual([200, "image/svg+xml; charset=utf-8"]);
    for (const headers of [{ "Sec-Purpose": "prefetch;prerender" }, { Purpose: "prefetch" }]) {
      expect(await (await get(bench, "/hit/home.svg", headers)).text()).toContain(">1</text>");
    }
    expect((await bench.api.request("/hit/new.svg", { method: "HEAD" })).status).toBe(200);
    expect([stored(), stored("new")]).toEqual([1n, undefined]);
  });

  it("counts once if it is requested twice with the same idempotency key", async () => {
    const headers = { "Idempotency-Key": "view-1" };
    const first = await get(bench, "/hit/home.svg", headers);
    expect(first.headers.get("idempotency-replayed")).toBeNull();
    const again = await get(bench, "/hit/home.svg", headers);
    expect(await again.text()).toContain(">1</text>");
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    expect(stored()).toBe(1n);
  });

  it("shows the requested label and color, and escapes markup in the label", async () => {
    const label = encodeURIComponent(`<script>"'&é日`);
    const picture = await (await get(bench, `/hit/home.svg?label=${label}&color=1a2B3c`)).text();
    expect(picture).toContain(">&lt;script&gt;&quot;&#39;&amp;é日</text>");
    expect(picture).toContain('aria-label="&lt;script&gt;&quot;&#39;&amp;é日: 1"');
    expect(picture).toContain('fill="#1a2B3c"');
    expect(picture).not.toContain("<script");
    const bare = await (await get(bench, "/hit/home.svg?label=&color=green")).text();
    expect(bare).toContain('aria-label="2"');
    expect(bare.match(/<text/g)).toHaveLength(1);
  });

  it.each([
    ["the color url(x)", "/hit/home.svg?color=url(x)", "INVALID_QUERY", message("invalid color")],
    [
      "the color name constructor",
      "/hit/home.svg?color=constructor",
      "INVALID_QUERY",
      message("invalid color"),
    ],
    ["a color of five hex digits", "/hit/home.svg?color=12345", "INVALID_QUERY", message("invalid color")],
    [
      "a label of 65 characters",
      `/hit/home.svg?label=${"a".repeat(65)}`,
      "INVALID_QUERY",
      message("invalid label", 65),
    ],
    ["a newline in the label", "/hit/home.svg?label=a%0Ab", "INVALID_QUERY", message("invalid label", 3)],
    [
      "an unknown query parameter",
      "/hit/home.svg?size=1",
      "INVALID_QUERY",
      message("unknown query parameter", '"size"', "label, color"),
    ],
    ["an empty key", "/hit/.svg", "INVALID_KEY", /empty/],
    ["a single dot as the key", "/hit/..svg", "INVALID_KEY", /^the key must not be "\."/],
    ["invalid UTF-8 in the key", "/hit/%ff.svg", "INVALID_KEY", /UTF-8/],
    ["the extension .png", "/hit/home.png", "ROUTE_NOT_FOUND", message("not a badge", "/hit/home.png")],
  ] as const)("refuses a URL with %s, and counts nothing", async (_, path, code, detail) => {
    await expectRefusal(await get(bench, path), code, detail);
    expect(bench.service.index).toBe(0);
  });

  it("is redirected by a follower to the leader, which counts it", async () => {
    const leader = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
    onTestFinished(() => leader.close(0));
    const follower = makeBench({ badges: true });
    const url = `http://127.0.0.1:${leader.port}`;
    follower.service.instead = { kind: "redirect", leader: nodeId("n2"), url };
    const server = await serveApi(follower.api, { host: "127.0.0.1", port: 0 });
    onTestFinished(() => server.close(0));
    // As browsers do it for an <img>.
    const picture = await fetch(`http://127.0.0.1:${server.port}/hit/home.svg?label=views`);
    expect(picture.url).toBe(`${url}/hit/home.svg?label=views`);
    expect(await picture.text()).toContain('aria-label="views: 1"');
    expect([stored(), follower.service.counter("home")]).toEqual([1n, undefined]);
  });

  it("is forwarded to the leader by a follower that forwards writes", async () => {
    const { api, service } = makeBench({ badges: true, writes: "forward" });
    service.follow("http://127.0.0.1:1", bench.service);
    const picture = await api.request("/hit/home.svg");
    expect(picture.status).toBe(200);
    expect(picture.headers.get("raftally-forwarded-by")).toBe("n1");
    expect(await picture.text()).toContain(">1</text>");
    expect(stored()).toBe(1n);
  });
});

it("the badge route responds with 404 and counts nothing unless badges are enabled", async () => {
  const plain = makeBench();
  await expectRefusal(await get(plain, "/hit/home.svg"), "ROUTE_NOT_FOUND");
  expect(plain.service.index).toBe(0);
});
