import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { DAY_MS } from "../../../src/base/index.ts";
import { parseExposition } from "../kits/exposition.ts";
import { type Bench, get, makeBench, OPERATOR, post } from "../kits/kit.ts";

const START_MS = Date.UTC(2030, 0, 1);
let bench: Bench;

beforeEach(() => {
  vi.setSystemTime(START_MS);
  bench = makeBench();
});
afterEach(() => {
  bench.service.telemetry.close();
  vi.useRealTimers();
});

async function create(name: string, expires?: string): Promise<void> {
  const body = JSON.stringify({ name, may: {}, expires });
  const headers = { Authorization: `Bearer ${OPERATOR}` };
  expect((await post(bench, "/v1/tokens", { body, headers })).status).toBe(201);
}

async function scrapeExpiryDays(): Promise<readonly number[] | undefined> {
  const families = parseExposition(await (await get(bench, "/metrics")).text());
  const samples = families.get("raftally_token_expiry_timestamp_seconds")?.samples;
  return samples?.map(({ value }) => (value * 1_000 - START_MS) / DAY_MS);
}

describe("the gauge of token expiry", () => {
  it("is absent if each token is permanent or was created for less than 30 days", async () => {
    await create("permanent");
    await create("short", "719h");
    expect(await scrapeExpiryDays()).toEqual([]);
  });

  it("has the earliest expiry until 7 days after it, and then the next one", async () => {
    await create("later", "90d");
    await create("sooner", "30d");
    expect(await scrapeExpiryDays()).toEqual([30]);
    vi.setSystemTime(START_MS + 37 * DAY_MS - 1);
    expect(await scrapeExpiryDays()).toEqual([30]);
    vi.setSystemTime(START_MS + 37 * DAY_MS);
    expect(await scrapeExpiryDays()).toEqual([90]);
  });
});
