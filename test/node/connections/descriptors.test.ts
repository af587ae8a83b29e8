import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { expect, it } from "vitest";
import { type ClientPort, createPools, DescriptorBudget } from "../../../src/node/connections/index.ts";

function takeAll(budget: DescriptorBudget, port: ClientPort): number {
  let taken = 0;
  while (budget.take(port)) taken++;
  return taken;
}

it("when the Redis port uses up the shared pool of file descriptors, the HTTP port can still take the descriptors reserved for it", () => {
  const budget = new DescriptorBudget(createPools({ common: 10, own: 3, excess: 1 }));
  for (let count = 0; count < 8; count++) budget.take("http");
  expect(takeAll(budget, "redis")).toBe(5);
  expect([budget.available("redis"), budget.available("http")]).toEqual([0, 3]);
  expect(takeAll(budget, "http")).toBe(3);
});

it("file descriptors that a port releases refill its own reserve first, and only the rest become available to the other port", () => {
  const budget = new DescriptorBudget(createPools({ common: 10, own: 3, excess: 1 }));
  expect([takeAll(budget, "http"), takeAll(budget, "redis")]).toEqual([13, 3]);
  for (let count = 0; count < 4; count++) budget.release("http");
  expect([takeAll(budget, "redis"), takeAll(budget, "http")]).toEqual([1, 3]);
});

it("file descriptors that a worker thread takes from the shared pool are no longer available to the main thread", async () => {
  const pools = createPools({ common: 10, own: 3, excess: 1 });
  const module = new URL("../../../src/node/connections/descriptors.ts", import.meta.url).href;
  const source = `import(${JSON.stringify(module)}).then(({ DescriptorBudget }) => {
    const budget = new DescriptorBudget(require("node:worker_threads").workerData);
    for (let count = 0; count < 4; count++) budget.take("redis");
  });`;
  await once(new Worker(source, { eval: true, workerData: pools }), "exit");
  expect(takeAll(new DescriptorBudget(pools), "http")).toBe(9);
});
