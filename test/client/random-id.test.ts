import { expect, it, vi } from "vitest";
import { randomId } from "../../src/client/connection/random-id.ts";

it("randomId returns unique version 4 UUIDs, even without crypto.randomUUID, as on a plain http page", () => {
  const form = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;
  expect(randomId()).toMatch(form);
  const { getRandomValues } = crypto;
  vi.stubGlobal("crypto", { getRandomValues: getRandomValues.bind(crypto) });
  try {
    const ids = new Set(Array.from({ length: 1_000 }, randomId));
    expect(ids.size).toBe(1_000);
    expect([...ids].filter((id) => !form.test(id))).toEqual([]);
  } finally {
    vi.unstubAllGlobals();
  }
});
