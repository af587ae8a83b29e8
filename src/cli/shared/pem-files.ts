/** Reads the PEM files that the TLS options name. */

import { X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { systemReason } from "../../base/index.ts";
import { StartRefusal } from "./output.ts";

/** @throws {StartRefusal} if the file is invalid. */
export async function readAuthorities(path: string): Promise<string> {
  const text = await readText(path, "--tls-ca");
  orRefuse(
    () => new X509Certificate(text),
    () => `the --tls-ca file ${path} contains no PEM certificate (BEGIN CERTIFICATE)`,
  );
  return text;
}

export async function readText(path: string, flag: string): Promise<string> {
  try {
    return await readFile(path, "utf8");
  } catch (error) {
    throw new StartRefusal(`the ${flag} file ${path} cannot be read: ${systemReason(error)}`);
  }
}

export function orRefuse<T>(make: () => T, message: (why: string) => string): T {
  try {
    return make();
  } catch (error) {
    throw new StartRefusal(message(error instanceof Error ? error.message : String(error)));
  }
}
