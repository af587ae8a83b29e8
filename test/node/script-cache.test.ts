import { expect, it, onTestFinished, vi } from "vitest";
import { ScriptCache } from "../../src/node/scripts/cache.ts";
import { TextCache } from "../../src/node/service/index.ts";

const CLUSTER = { publish: () => undefined };
const never = (): Promise<never> => new Promise(() => undefined);

it("the Lua script cache evicts the least recently used scripts, by count and by size", () => {
  const cache = new TextCache(3, 20);
  const present = (): string[] => ["a", "b", "c", "d", "e"].filter((key) => cache.get(key) !== undefined);
  for (const key of ["a", "b", "c"]) cache.add(key, "1");
  cache.get("a");
  cache.add("d", "1");
  expect(present()).toEqual(["a", "c", "d"]);
  cache.add("e", "x".repeat(17));
  expect(present()).toEqual(["d", "e"]);
});

it("a Lua script that one node stores at its peers is found by another node, even if one of the peers never responds", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const peer = new ScriptCache(CLUSTER, () => []);
  const connect = () =>
    new ScriptCache(CLUSTER, (message) => [never(), Promise.resolve(peer.serve(message))]);
  await connect().store({ a: "return 1" });
  expect(await connect().find(["a"])).toEqual({ a: "return 1" });
});

it("100 concurrent lookups of one unknown script hash ask the peers once, and 100 different hashes ask them only 12 times", async () => {
  const askPeers = vi.fn(() => [Promise.resolve({ kind: "scripts" })]);
  const cache = new ScriptCache(CLUSTER, askPeers);
  await Promise.all(Array.from({ length: 100 }, () => cache.find(["a"])));
  expect(askPeers).toHaveBeenCalledTimes(1);
  await Promise.all(Array.from({ length: 100 }, (_, at) => cache.find([`${at}`])));
  expect(askPeers).toHaveBeenCalledTimes(1 + 12);
});

it("does not cache a script from a peer if the lookup began before SCRIPT FLUSH", async () => {
  const cache = new ScriptCache(CLUSTER, () => [
    Promise.resolve({ kind: "scripts", sources: { a: "return 1" } }),
  ]);
  const lookup = cache.find(["a"]);
  cache.serve({ kind: "flushScripts" });
  expect(await lookup).toEqual({});
});
