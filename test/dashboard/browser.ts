/** Opens a page in a real Chromium and records its errors. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, BrowserContext, Locator, Page } from "playwright-core";
import { SNAPSHOT } from "../support/messages.ts";

export interface PageOptions {
  readonly width?: number;
  readonly height?: number;
  readonly scheme?: "light" | "dark";
  readonly reducedMotion?: boolean;
}

export const LAPTOP = { width: 1_366, height: 768 } as const;

/** A page with all messages on its console and all violations of its security policy. */
export interface Watched {
  readonly page: Page;
  readonly context: BrowserContext;
  /** Errors and warnings on the console, uncaught exceptions, and violations of the Content-Security-Policy. */
  readonly complaints: string[];
}

export async function open(browser: Browser, url: string, options: PageOptions = {}): Promise<Watched> {
  const { width = 1280, height = 900, scheme = "light", reducedMotion = false } = options;
  const context = await browser.newContext({
    viewport: { width, height },
    colorScheme: scheme,
    reducedMotion: reducedMotion ? "reduce" : "no-preference",
    // Chromium does not know the certificate authority of the tests.
    ignoreHTTPSErrors: url.startsWith("https:"),
  });
  const page = await context.newPage();
  const complaints: string[] = [];
  page.on("console", (message) => {
    if (message.type() === "error" || message.type() === "warning") {
      complaints.push(`${message.type()}: ${message.text()} (${message.location().url})`);
    }
  });
  page.on("pageerror", (error) => complaints.push(`exception: ${error.message}`));
  await page.exposeFunction("policyBroken", (what: string) => complaints.push(`policy: ${what}`));
  await page.addInitScript(() => {
    document.addEventListener("securitypolicyviolation", (event) => {
      const tell = (window as unknown as { policyBroken(what: string): void }).policyBroken;
      tell(`${event.violatedDirective} ${event.blockedURI}`);
    });
  });
  await page.goto(url);
  return { page, context, complaints };
}

/**
 * Returns a pattern for a message that a test of the model has recorded. `toBeMessage` cannot wait for a text.
 * @param values - the source of a pattern for each placeholder.
 */
export function messagePattern(name: string, ...values: readonly string[]): RegExp {
  const template: string = JSON.parse(readFileSync(join(import.meta.dirname, SNAPSHOT), "utf8"))[name];
  const parts = template.split(/\{(\d)\}/);
  return new RegExp(
    parts.map((part, at) => (at % 2 === 0 ? RegExp.escape(part) : values[Number(part)])).join(""),
  );
}

/** Waits until the element has text, and returns it. */
export function awaitText(locator: Locator): Promise<string | null> {
  return locator.filter({ hasText: /\S/ }).textContent();
}

/** Resolves once the verdict matches. @throws {Error} with the actual verdict. */
export async function verdict(page: Page, pattern: RegExp, withinMs = 20_000): Promise<string> {
  try {
    const found = await page.waitForFunction(
      (source) => {
        const text = document.getElementById("verdict")?.textContent ?? "";
        return new RegExp(source, "i").test(text) ? text : undefined;
      },
      pattern.source,
      { timeout: withinMs, polling: 50 },
    );
    return String(await found.jsonValue());
  } catch {
    throw new Error(`the verdict is not ${pattern} but: ${await page.locator("#verdict").textContent()}`);
  }
}

/** Whether a dot can be seen between the nodes now. */
export function showsDots(page: Page): Promise<boolean> {
  return page.evaluate(() => {
    const canvas = document.querySelector<HTMLCanvasElement>(".topology-flight");
    if (canvas === null) return false;
    // Chromium warns of reading the canvas itself.
    const copy = new OffscreenCanvas(canvas.width, canvas.height);
    const context = copy.getContext("2d", { willReadFrequently: true });
    context?.drawImage(canvas, 0, 0);
    return context?.getImageData(0, 0, copy.width, copy.height).data.some((value) => value !== 0) ?? false;
  });
}
