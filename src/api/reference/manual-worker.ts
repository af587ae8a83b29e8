/** The thread that renders the manual and the OpenAPI document. `workerData` is the node's version. */

import { parentPort, workerData } from "node:worker_threads";
import { gzipSync } from "node:zlib";
import { defined } from "../../base/index.ts";
import { Link } from "../../threads/index.ts";
// Keeps the routes and the app in one file of the bundle. With two, an idle node takes 7 MB more memory.
import "../app.ts";
import { ROUTES } from "../routes/all.ts";
import { ManualPages } from "./docs-page.ts";
import { DOCUMENT_PATH, type ManualCalls, SEARCH_PATH } from "./manual-thread.ts";
import { openApiDocument } from "./openapi.ts";

const document = openApiDocument(workerData as string, ROUTES);
// Redocly's linter rejects a path with a trailing slash, so only the manual lists this route.
const { "/docs/": _, ...paths } = document.paths;
let pages: ManualPages | undefined;

const port = defined(parentPort ?? undefined, "manual: this module runs in a thread of its own");
new Link(port, queueMicrotask).serve<ManualCalls>({
  async render(path) {
    if (path === DOCUMENT_PATH) return Buffer.from(JSON.stringify({ ...document, paths }));
    pages ??= new ManualPages(document);
    return path === SEARCH_PATH ? gzipSync(JSON.stringify(await pages.searchEntries())) : pages.read(path);
  },
});
