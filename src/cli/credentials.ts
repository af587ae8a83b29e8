/**
 * The token that a command sends: the one that it was given, or the operator's, which follows from the secret of the cluster. The
 * secret itself is never sent.
 */

import { operatorToken } from "../access/index.ts";
import { OutcomeUnknown, type RaftallyError } from "../client/index.ts";
import { type Parsed, UsageError } from "./command.ts";
import { storedPlan } from "./local/cluster-file.ts";
import { localSecret } from "./local/here.ts";
import { type ClientValues, DEFAULT_DATA, SHARED } from "./options.ts";
import { StartRefusal } from "./output.ts";
import { resolveSecret } from "./serve-config.ts";

/** Not every command has all of these options. */
type ClientArguments = Parsed<Partial<ClientValues>>;

interface Credentials {
  /** The option or variable that has them, or a few words. */
  readonly from: string;
  readonly token?: string | undefined;
  readonly secret?: string;
  /** Why they cannot be used, in a clause. */
  readonly problem?: string;
}

/** `parsed` with the token to send, if the command sends one and any is known. */
export function withCredentials(original: Parsed): Parsed {
  if (!("token" in original.command.options)) return original;
  const parsed = withLocalClusterUrls(original);
  const { secret } = findCredentials(parsed) ?? {};
  if (secret === undefined) return parsed;
  return { ...parsed, values: { ...parsed.values, token: operatorToken(secret) } };
}

/**
 * A local cluster can be named by its directory alone. To the doctor, that means to look at the directory; and the variable may be
 * that of a node on this machine.
 */
function withLocalClusterUrls(parsed: ClientArguments): ClientArguments {
  const { command, source, values } = parsed;
  if (command.name === "doctor" || source("data") !== "flag" || source("url") !== "default") return parsed;
  const { data = DEFAULT_DATA } = values;
  const plan = storedPlan(data);
  if (plan === undefined) throw new StartRefusal(`${data} holds no local cluster: give --url.`);
  return { ...parsed, values: { ...values, url: plan.members.map(({ api }) => api) } };
}

/** The secret that the command was told or finds, also that of a local cluster that is stopped. */
export function findSecret(parsed: ClientArguments): string | undefined {
  const found = parsed.source("data") === "flag" ? readCredentials(parsed, "flag") : findCredentials(parsed);
  return found?.secret ?? storedPlan(parsed.values.data ?? DEFAULT_DATA)?.secret;
}

/** What a person typed goes before variables. The secret of a local cluster is certainly that of its nodes. */
function findCredentials(parsed: ClientArguments): Credentials | undefined {
  const { url = SHARED.url.fallback, data = DEFAULT_DATA } = parsed.values;
  const typed = readCredentials(parsed, "flag");
  if (typed !== undefined) return typed;
  const found = readCredentials(parsed, "environment");
  if (found?.token !== undefined) return found;
  const secret = localSecret(url, data);
  return secret === undefined ? found : { from: `the local cluster in ${data}`, secret };
}

/** @throws {UsageError} for an option that cannot be used. A variable may be meant for a node, and does no harm. */
function readCredentials(parsed: ClientArguments, source: "flag" | "environment"): Credentials | undefined {
  const { values, command } = parsed;
  const names = (["token", "secretFile", "secret"] as const).filter((name) => parsed.source(name) === source);
  const [first] = names;
  if (first === undefined) return undefined;
  const { flag, env } = SHARED[first];
  const from = source === "flag" ? `--${flag}` : `${env}`;
  if (first === "token") return { from, token: values.token };
  const secret = names.includes("secret") ? values.secret : undefined;
  const secretFile = names.includes("secretFile") ? values.secretFile : undefined;
  try {
    return { from, secret: resolveSecret({ secret, secretFile }).secret };
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    if (source === "flag") throw new UsageError(error.message, command.name);
    return { from, problem: error.message };
  }
}

/** What to try after a failure that has to do with tokens; undefined for others. */
export function accessAdvice(parsed: ClientArguments, error: RaftallyError): string | undefined {
  const { name } = parsed.command;
  if (error instanceof OutcomeUnknown) {
    if (name === "token create")
      return `raftally token revoke ${parsed.positionals[0]}, then the same command again`;
    return /^(?:token|access) /.test(name) ? "the same command again, which does no harm" : undefined;
  }
  if (error.code !== "TOKEN_REQUIRED" && error.code !== "NOT_ALLOWED") return undefined;
  const { from, token, problem } = findCredentials(parsed) ?? {};
  const asOperator = "--secret-file with the secret of the cluster, which allows everything";
  if (problem !== undefined) return `${asOperator}: ${problem}`;
  if (from === undefined) return `--token (or RAFTALLY_TOKEN) with a token of this cluster, or ${asOperator}`;
  if (token === undefined) return `the secret that the nodes have: that of ${from} is another one`;
  const { url = SHARED.url.fallback, data = DEFAULT_DATA } = parsed.values;
  const orElse = localSecret(url, data) === undefined ? asOperator : "none, which asks as the operator";
  return `another token than that of ${from} (raftally token create makes one), or ${orElse}`;
}
