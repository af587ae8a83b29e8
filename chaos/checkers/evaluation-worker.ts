/** The worker thread of `evaluateInThread`. */

import { parentPort, workerData } from "node:worker_threads";
import { checkHistory } from "./evaluation.ts";

parentPort?.postMessage(checkHistory(String(workerData)));
