/** First uses in the bundled program. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../../chaos/index.ts";
import { until } from "../../support/until.ts";

/** Starts a node. `loaded` returns the files that the thread of this name has loaded. */
async function startNode() {
  const folder = mkdtempSync(join(tmpdir(), "raftally-first-use-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [hook, log] = [join(folder, "hook.mjs"), join(folder, "loaded")];
  writeFileSync(
    hook,
    `import { appendFileSync } from "node:fs";
    import { registerHooks } from "node:module";
    import { workerData } from "node:worker_threads";
    const thread = workerData?.threadIndex === 0 ? "front-end" : "other";
    registerHooks({ load(url, context, next) {
      if (url.startsWith("file:")) appendFileSync(${JSON.stringify(log)}, thread + " " + url + "\\n");
      return next(url, context);
    } });`,
  );
  const cluster = await ProcessCluster.start({
    size: 1,
    launch: () => ({ node: ["--import", pathToFileURL(hook).href], flags: ["--new-cluster"] }),
  });
  onTestFinished(() => cluster.stop());
  const loaded = (thread: "front-end" | "other"): readonly string[] =>
    [...readFileSync(log, "utf8").matchAll(/^(\S+) (.*)$/gm)].flatMap(([, name, url = ""]) =>
      name === thread ? fileURLToPath(url) : [],
    );
  return { cluster, loaded, ...cluster.node(await cluster.leader()) };
}

async function download(url: string): Promise<void> {
  const response = await fetch(url);
  await response.arrayBuffer();
  expect(response.status).toBe(200);
}

it("a front-end thread loads no code for the manual, and only the store's writer for a backup", async () => {
  const { url, loaded } = await startNode();
  const atStart = loaded("front-end");
  for (const path of ["/docs/operations", "/docs/style.css", "/docs/search.json", "/openapi.json"])
    await download(url + path);
  expect(loaded("front-end")).toEqual(atStart);
  await download(`${url}/v1/backup`);
  const code = loaded("front-end")
    .map((file) => readFileSync(file, "utf8"))
    .join("");
  expect(["writeBackup", "startNode"].filter((name) => code.includes(`function ${name}(`))).toEqual([
    "writeBackup",
  ]);
});

it("a node that is rendering the manual stops at SIGTERM", async () => {
  const { cluster, id, url, loaded } = await startNode();
  const opening = download(`${url}/docs`).catch(() => undefined);
  await until(() => loaded("other").some((file) => file.includes("manual-worker")), "the thread starts");
  expect(await cluster.terminate(id)).toBe(0);
  await opening;
});
