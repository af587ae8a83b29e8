/** The thread that renders the manual: when it starts and ends, and what happens when it fails. */

import { once } from "node:events";
import type { Worker } from "node:worker_threads";
import { expect, it, onTestFinished } from "vitest";
import { DOCUMENT_PATH, ManualThread } from "../../../src/api/reference/manual-thread.ts";
import { get, makeBench } from "../kits/kit.ts";

const PAGE = "/docs/operations/members";

/** Collects the threads that start from now on. Node.js reports each in the next tick. */
function watchThreads(onStart: (worker: Worker) => void = () => undefined): readonly Worker[] {
  const workers: Worker[] = [];
  const listener = (worker: Worker): void => {
    workers.push(worker);
    onStart(worker);
  };
  process.on("worker", listener);
  onTestFinished(async () => {
    process.off("worker", listener);
    await Promise.all(workers.map((worker) => worker.terminate()));
  });
  return workers;
}

it("starts no thread before the first request, and one thread for concurrent first requests", async () => {
  const workers = watchThreads();
  const bench = makeBench();
  expect((await get(bench, "/docs/style.css")).status).toBe(200);
  expect(workers).toHaveLength(0);
  const paths = [PAGE, PAGE, DOCUMENT_PATH, "/docs/missing"];
  const responses = await Promise.all(paths.map((path) => get(bench, path)));
  expect(responses.map(({ status }) => status)).toEqual([200, 200, 200, 404]);
  expect(await responses[0]?.text()).toBe(await responses[1]?.text());
  expect(workers).toHaveLength(1);
});

it("ends an idle thread, serves its results without it, and starts another for a new path", async () => {
  const exits: Promise<unknown>[] = [];
  const workers = watchThreads((worker) => exits.push(once(worker, "exit")));
  const manual = new ManualThread("1.2.3", 0);
  const page = await manual.read(PAGE);
  // The idle thread and its timer do not keep a process alive.
  workers[0]?.ref();
  await exits[0];
  expect(await manual.read(PAGE)).toBe(page);
  expect(workers).toHaveLength(1);
  const document = Buffer.from((await manual.read(DOCUMENT_PATH)) ?? "").toString();
  expect(JSON.parse(document)).toMatchObject({ info: { version: "1.2.3" } });
  expect(workers).toHaveLength(2);
});

it("responds with 500 to the pending requests if the thread fails, and renders again for the next request", async () => {
  const failure = new Error("out of memory");
  const workers = watchThreads((worker) => workers.length === 1 && worker.emit("error", failure));
  const bench = makeBench();
  const responses = await Promise.all([PAGE, PAGE, DOCUMENT_PATH].map((path) => get(bench, path)));
  expect(responses.map(({ status }) => status)).toEqual([500, 500, 500]);
  expect(bench.errors).toEqual([failure, failure, failure]);
  expect((await get(bench, PAGE)).status).toBe(200);
});
