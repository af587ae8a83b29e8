/** The secrets of a running node: read again and again, so that a cluster can change its secret without a restart. */

import { readFile } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import { UsageError } from "./command.ts";
import type { ServeValues } from "./commands/nodes.ts";
import { type ReadFile, resolveNextSecret, resolveSecret } from "./serve-config.ts";

type SecretValues = Pick<ServeValues, "secret" | "secretFile" | "nextSecretFile">;

interface SecretWatch {
  /** Those that count at the start, the one to use first. */
  readonly current: readonly string[];
  /** How often the files are read, ms. */
  readonly everyMs: number;
  readonly onChange: (secrets: readonly string[]) => void;
  /** A file changed, and what it holds cannot be used. Called once for each reason. */
  readonly onProblem: (message: string) => void;
}

/**
 * While there is a next secret, each that has counted still does: a node whose files have not changed yet may know no other.
 */
export function acceptedSecrets(
  accepted: readonly string[],
  secret: string,
  next: string | undefined,
): readonly string[] {
  return next === undefined ? [secret] : [...new Set([secret, next, ...accepted])];
}

/** Does not keep the process alive. @returns a function that gives those that count. */
export function watchSecrets(
  values: SecretValues,
  { current, everyMs, onChange, onProblem }: SecretWatch,
): () => readonly string[] {
  let accepted = current;
  let seen: FileState | undefined;
  let reported: string | undefined;
  const poll = async (): Promise<void> => {
    const before = seen;
    seen = await readSecrets(values);
    // A file may be half written: only what a second look finds as well is meant.
    if (!isDeepStrictEqual(seen, before)) return;
    if ("problem" in seen) {
      if (seen.problem !== reported) onProblem(seen.problem);
      reported = seen.problem;
      return;
    }
    reported = undefined;
    const found = acceptedSecrets(accepted, seen.secret, seen.next);
    if (isDeepStrictEqual(found, accepted)) return;
    accepted = found;
    onChange(found);
  };
  const schedulePoll = (): void => {
    setTimeout(() => void poll().then(schedulePoll), everyMs).unref();
  };
  if (values.secretFile !== undefined || values.nextSecretFile !== undefined) schedulePoll();
  return () => accepted;
}

/** What the files say. */
type FileState =
  | { readonly secret: string; readonly next: string | undefined }
  | { readonly problem: string };

async function readSecrets(values: SecretValues): Promise<FileState> {
  const read = await preloadFiles([values.secretFile, values.nextSecretFile]);
  try {
    return { secret: resolveSecret(values, read).secret, next: resolveNextSecret(values, read) };
  } catch (error) {
    if (error instanceof UsageError) return { problem: error.message };
    throw error;
  }
}

/** Reads the files without blocking the node, and gives what was read, or throws what went wrong. */
async function preloadFiles(files: readonly (string | undefined)[]): Promise<ReadFile> {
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
