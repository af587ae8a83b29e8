/** The steps that a user takes on the counters view and on a counter's page. */

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Locator, Page } from "playwright-core";
import { expect, onTestFinished } from "vitest";

export type Tool = "curl" | "TypeScript" | "redis-cli";

const CLIENT = new URL("../../src/client/index.ts", import.meta.url).href;

export function button(within: Page | Locator, name: string): Locator {
  return within.getByRole("button", { name, exact: true });
}

export async function expectText(locator: Locator, expected: readonly string[]): Promise<void> {
  await expect.poll(() => locator.allTextContents(), { timeout: 30_000 }).toEqual(expected);
}

export async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel("Token", { exact: true }).fill(token);
  await page.keyboard.press("Enter");
  await button(page, "Sign out").waitFor();
}

/** Opens the dialog of an action, and waits for its preview. */
export async function beginChange(page: Page, action: string, input?: string): Promise<Locator> {
  await button(page, `${action}…`).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("table").waitFor();
  if (input !== undefined) await dialog.getByRole("textbox").fill(input);
  return dialog;
}

export async function copyCode(page: Page, tool: Tool): Promise<string> {
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await button(page, `Copy the ${tool} code`).click();
  return page.evaluate(() => navigator.clipboard.readText());
}

/** Runs copied code and returns its output. The tool trusts the certificate authority `ca`. */
export async function runCode(
  tool: Tool,
  code: string,
  { token, ca }: { readonly token: string; readonly ca?: string },
): Promise<string> {
  const env = { ...process.env, RAFTALLY_TOKEN: token, ...(ca !== undefined && trust(ca)) };
  const [file, ...args] =
    tool === "TypeScript"
      ? [process.execPath, "--input-type=module", "-e", code.replace("raftally-client", CLIENT)]
      : ["sh", "-c", code];
  return (await promisify(execFile)(file, args, { env })).stdout;
}

/** Returns the variables that make curl, Node.js and redis-cli trust a certificate authority. */
function trust(ca: string): Readonly<Record<string, string>> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-ca-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "ca.pem");
  writeFileSync(file, ca);
  return { CURL_CA_BUNDLE: file, NODE_EXTRA_CA_CERTS: file, SSL_CERT_FILE: file };
}

/** Waits until the counter's page shows that the counter does not exist. */
export async function expectMissing(page: Page): Promise<void> {
  const facts = page.locator(".one-facts", { hasNotText: /revision/ });
  expect(await facts.locator("span:not(.tag)").textContent()).toBeMessage("no such counter");
}
