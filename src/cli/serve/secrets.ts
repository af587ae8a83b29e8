/** Reloads the secret files of a running node, so that a cluster can rotate its secret without a restart. */

import { readFile } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import {
  COMPOSE_SECRET,
  type ReadFile,
  resolveNextSecret,
  resolveSecret,
  type ServeValues,
  UsageError,
  unwrap,
} from "../shared/index.ts";

type SecretValues = Pick<ServeValues, "secret" | "secretFile" | "nextSecretFile">;

interface SecretWatch {
  /** The secrets that the node accepts when the polling starts. The node authenticates itself with the first one. */
  readonly current: readonly string[];
  readonly everyMs: number;
  readonly signal: AbortSignal;
  readonly onChange: (secrets: readonly string[]) => void;
  /** Called when a secret file has changed but is invalid. The same message is not reported twice in a row. */
  readonly onProblem: (message: string) => void;
}

/** @throws {UsageError} if anyone could derive the operator token, or join as a peer. */
export function refusePublishedSecret(secret: string, next: string = ""): void {
  if (unwrap(secret) !== COMPOSE_SECRET && unwrap(next) !== COMPOSE_SECRET) return;
  throw new UsageError(
    `the ${unwrap(secret) === COMPOSE_SECRET ? "secret" : "next secret"} was published in docker-compose.yml, so anyone ` +
      "could operate this cluster: give all nodes a new one from openssl rand -hex 24, and restart them together",
    "serve",
  );
}

/**
 * Returns the cluster secrets to accept from peers. During a rotation (while `next` is set), all previously accepted
 * secrets stay valid, because a peer whose files have not been updated yet may know only an old secret.
 */
export function acceptedSecrets(
  accepted: readonly string[],
  secret: string,
  next: string | undefined,
): readonly string[] {
  return next === undefined ? [secret] : [...new Set([secret, next, ...accepted])];
}

/**
 * Polls the secret files for changes until `signal` aborts. The timer does not keep the process alive.
 * @returns a function that returns the currently accepted secrets.
 */
export function watchSecrets(
  values: SecretValues,
  { current, everyMs, signal, onChange, onProblem }: SecretWatch,
): () => readonly string[] {
  let accepted = current;
  let seen: FileState | undefined;
  let reported: string | undefined;
  const poll = async (): Promise<void> => {
    const before = seen;
    seen = await readSecrets(values);
    // A file may be half written, so act only when two polls in a row read the same contents.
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
    if (!signal.aborted) setTimeout(() => void poll().then(schedulePoll), everyMs).unref();
  };
  if (values.secretFile !== undefined || values.nextSecretFile !== undefined) schedulePoll();
  return () => accepted;
}

/** The secrets that were read from the files, or the reason why they are invalid. */
type FileState =
  { readonly secret: string; readonly next: string | undefined } | { readonly problem: string };

async function readSecrets(values: SecretValues): Promise<FileState> {
  const read = await preloadFiles([values.secretFile, values.nextSecretFile]);
  try {
    const found = { secret: resolveSecret(values, read).secret, next: resolveNextSecret(values, read) };
    refusePublishedSecret(found.secret, found.next);
    return found;
  } catch (error) {
    if (error instanceof UsageError) return { problem: error.message };
    throw error;
  }
}

/** Reads without blocking the event loop. The returned function gives a file's contents, or throws its error. */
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
