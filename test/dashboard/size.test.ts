/** The built dashboard: its size, and its compliance with its Content Security Policy. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { brotliDecompressSync, gunzipSync } from "node:zlib";
import { beforeAll, describe, expect, it } from "vitest";
import { PAGE } from "../support/bundle.ts";

const COMPRESSED_BYTES_MAX = 150_000;

describe("the built page", () => {
  const assets = join(PAGE, "assets");
  let names: readonly string[] = [];
  beforeAll(() => {
    names = readdirSync(assets).filter((name) => !/\.(?:br|gz)$/.test(name));
  }, 180_000);

  it("needs less than 150 kB with gzip for the first view", () => {
    // The HTML preloads every script that its own script imports statically.
    const html = readFileSync(join(PAGE, "index.html"), "utf8");
    const first = names.filter((name) => html.includes(name));
    const total = first.reduce((sum, name) => sum + readFileSync(join(assets, `${name}.gz`)).length, 0);
    expect(first.length).toBeGreaterThanOrEqual(3);
    expect(names.filter((name) => !first.includes(name))).toEqual([expect.stringMatching(/^deferred-/)]);
    expect(total).toBeGreaterThan(10_000);
    expect(total).toBeLessThan(COMPRESSED_BYTES_MAX);
  });

  it("has a gzip and a Brotli copy of each asset, with the same content", () => {
    for (const name of names) {
      const bytes = readFileSync(join(assets, name));
      expect(gunzipSync(readFileSync(join(assets, `${name}.gz`))).equals(bytes), name).toBe(true);
      expect(brotliDecompressSync(readFileSync(join(assets, `${name}.br`))).equals(bytes), name).toBe(true);
    }
  });

  it("has no inline script, inline style or external URL, which its CSP would block", () => {
    const html = readFileSync(join(PAGE, "index.html"), "utf8");
    expect(html).not.toMatch(/<style|\sstyle=|\son\w+=|javascript:/i);
    expect(html.match(/<script[^>]*>/g)).toHaveLength(1);
    expect(html).toMatch(/<script type="module"[^>]* src="\.\/assets\//);
    expect(html).not.toMatch(/(?:src|href)="(?:https?:)?\/\//);
  });
});
