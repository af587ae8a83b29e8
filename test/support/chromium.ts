/**
 * Launches Debian's Chromium without a window. Call `requires(context, "chromium")` first, and close the browser
 * afterwards.
 */

import { type Browser, chromium } from "playwright-core";
import { CHROMIUM } from "./capability.ts";

/** For root in a container, which has no sandbox, little shared memory and no graphics card. */
export const FLAGS: string[] = ["--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu"];

export function launch(): Promise<Browser> {
  return chromium.launch({ executablePath: CHROMIUM, args: FLAGS });
}
