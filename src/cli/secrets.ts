/** The secrets of a running node: read again and again, so that a cluster can change its secret without a restart. */

import { readFile } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import { UsageError } from "./command.ts";
import type { ServeValues } from "./commands/nodes.ts";
import { nextSecretOf, type ReadFile, secretOf } from "./serve-config.ts";

type SecretValues = Pick<ServeValues, "secret" | "secretFile" | "nextSecretFile">;

interface SecretWatch {
  /** Those that count at the start, the one to use first. */
  readonly current: readonly string[];
  /** How often the files are read, ms. */
  readonly everyMs: number;
  readonly onChange: (secrets: readonly string[]) => void;
  /** A file changed, and what it holds cannot be used. Called once for each reason. */
  readonly onProblem: (sentence: string) => void;
}

/**
 * While there is a next secret, each that has counted still does: a node whose files have not changed yet may know no other.
 */
export function secretsAfter(
  counted: readonly string[],
  secret: string,
  next: string | undefined,
): readonly string[] {
  return next === undefined ? [secret] : [...new Set([secret, next, ...counted])];
}

/** Does not keep the process alive. @returns a function that gives those that count. */
export function watchSecrets(
  values: SecretValues,
  { current, everyMs, onChange, onProblem }: SecretWatch,
): () => readonly string[] {
  let counted = current;
  let seen: Look | undefined;
  let told: string | undefined;
  const look = async (): Promise<void> => {
    const before = seen;
    seen = await lookAt(values);
    // A file may be half written: only what a second look finds as well is meant.
    if (!isDeepStrictEqual(seen, before)) return;
    if ("problem" in seen) {
      if (seen.problem !== told) onProblem(seen.problem);
      told = seen.problem;
      return;
    }
    told = undefined;
    const found = secretsAfter(counted, seen.secret, seen.next);
    if (isDeepStrictEqual(found, counted)) return;
    counted = found;
    onChange(found);
  };
  const lookLater = (): void => {
    setTimeout(() => void look().then(lookLater), everyMs).unref();
  };
  if (values.secretFile !== undefined || values.nextSecretFile !== undefined) lookLater();
  return () => counted;
}

/** What the files say. */
type Look = { readonly secret: string; readonly next: string | undefined } | { readonly problem: string };

async function lookAt(values: SecretValues): Promise<Look> {
  const read = await contentsOf([values.secretFile, values.nextSecretFile]);
  try {
    return { secret: secretOf(values, read).secret, next: nextSecretOf(values, read) };
  } catch (error) {
    if (error instanceof UsageError) return { problem: error.message };
    throw error;
  }
}

/** Reads the files without blocking the node, and gives what was read, or throws what went wrong. */
async function contentsOf(files: readonly (string | undefined)[]): Promise<ReadFile> {
  const known = files.filter((file) => file !== undefined);
  const read = new Map(
    await Promise.all(
      known.map(async (file) => [file, await readFile(file).catch((error: Error) => error)] as const),
    ),
  );
  return (file) => {
    const content = read.get(file);
    if (content instanceof Buffer) return content;
    throw content;
  };
}
