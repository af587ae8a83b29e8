/** Runs for each test file. */

import { getRequestListener } from "@hono/node-server";
import * as fc from "fast-check";
import { afterAll, beforeEach, expect, TestRunner } from "vitest";
import { unknownKeys } from "../../src/client/connection/unknown-keys.ts";
import { cases, SEED } from "./cases.ts";
import { cpuSeconds } from "./cpu-time.ts";
import { endFile } from "./file-end.ts";
import { endTimers } from "./file-timers.ts";
import { toBeMessage } from "./messages.ts";

expect.extend({ toBeMessage });
// A mutant is killed by the first failure, and shrinking it would take most of the time.
fc.configureGlobal({ numRuns: cases(100), seed: SEED, endOnFailure: process.env["TEST_SHRINK"] === "off" });

// The first listener replaces the global Request and Response, so without this one they would depend on earlier files.
getRequestListener(() => new Response());

const cpuBefore = cpuSeconds();
const { file } = TestRunner.getCurrentSuite();
afterAll(async () => {
  await endFile();
  endTimers();
  Object.assign(file.meta, { cpuSeconds: cpuSeconds() - cpuBefore });
});

// All clients of a process share these keys, and tests reuse them.
beforeEach(() => unknownKeys.clear());
