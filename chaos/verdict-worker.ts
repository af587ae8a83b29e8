/** The thread of `judgeInThread`. */

import { parentPort, workerData } from "node:worker_threads";
import { checkHistory } from "./verdict.ts";

parentPort?.postMessage(checkHistory(String(workerData)));
