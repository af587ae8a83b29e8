/** Runs for each test file. */

import { afterAll, expect } from "vitest";
import { endFile } from "./file-end.ts";
import { toBeMessage } from "./messages.ts";

expect.extend({ toBeMessage });
afterAll(endFile);
