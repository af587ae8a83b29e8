/** Imports files whose key column is empty. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeEach, expect, it, vi } from "vitest";
import { type MemoryCluster, memoryCluster } from "../../client/memory-cluster.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { raftally } from "../terminal.ts";

const SHOP =
  "Location,Handle,SKU,Barcode,Description,Quantity\nBerlin,mug,,4006381,Big,5\nBerlin,cap,,4006382,Red,7\n";

const directory = temporaryDirectory();
afterAll(() => directory.remove());

let cluster: MemoryCluster;
beforeEach(() => {
  cluster = memoryCluster();
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

function run(text: string, ...options: string[]) {
  const file = join(directory.path, "stock");
  writeFileSync(file, text);
  return raftally(["import", file, "--yes", ...options], { RAFTALLY_URL: "http://localhost" });
}

it.each([[[]], [["--skip-bad-rows"]], [["--key-column", "sku"]]])(
  "says that a shop's SKU column is empty in every row, and suggests the likely columns, unique ones first (options: %j)",
  async (options) => {
    const { exitCode, error } = await run(SHOP, ...options);
    expect(exitCode).toBe(1);
    expect(error.match(/why: .*/)?.[0]).toBeMessage("empty key column", "SKU");
    expect(error.match(/(?<=--key-column )\w+/g)).toEqual(["Handle", "Barcode", "Location"]);
    expect(error).not.toMatch(/--skip-bad-rows|Line 2/);
    expect((await run(SHOP, "--key-column", "Handle")).exitCode).toBe(0);
    expect(await cluster.client.get("cap")).toMatchObject({ value: 7n });
  },
);

it("suggests another field if the key is null or empty in every JSON object", async () => {
  const { error } = await run('[{"sku":null,"title":"mug","stock":5},{"sku":"","title":"cap","stock":7}]');
  expect(error.match(/(?<=--key-column )\w+/g)).toEqual(["title"]);
});

it("does not call both columns of a combined key empty, and suggests the one with content", async () => {
  const { error } = await run(SHOP, "--key-column", "Handle+SKU");
  expect(error.match(/why: .*/)?.[0]).toBeMessage("empty key part", "Handle+SKU");
  expect(error).toContain("--key-column Handle ");
});

it("asks for keys if no other column could hold them", async () => {
  const { error } = await run("sku,barcode,quantity\n,,5\n,,7\n");
  expect(error.match(/try: .*/)?.[0]).toBeMessage("no other key column");
});

it("lists the rows without a key, and can skip them, if only the last row of a long file has a key", async () => {
  const text = `${SHOP}${"Berlin,pen,,4006383,Blue,0\n".repeat(3_000)}Berlin,hat,H-1,4006384,Old,9\n`;
  const { error } = await run(text);
  expect(error).toMatch(/Line 2: .*--skip-bad-rows/s);
  expect(error).not.toContain("--key-column");
  expect((await run(text, "--skip-bad-rows")).exitCode).toBe(0);
  expect(await cluster.client.get("H-1")).toMatchObject({ value: 9n });
});
