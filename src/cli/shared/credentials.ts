/**
 * Finds the API token that a command sends: either the token that the user gave, or the operator token, which has all
 * permissions and is derived from the cluster secret. The secret itself is never sent.
 */

import { OutcomeUnknown, type RaftallyError } from "../../client/index.ts";
import { operatorToken } from "../../node/access/index.ts";
import { storedPlan } from "./cluster-file.ts";
import { type Parsed, UsageError } from "./command.ts";
import { localSecret } from "./here.ts";
import { type ClientValues, DEFAULT_DATA, SHARED } from "./options.ts";
import { StartRefusal } from "./output.ts";
import { isPauseError, PAUSE_ADVICE } from "./pause.ts";
import { resolveSecret } from "./secret.ts";

/** Every value is optional, because no command has all the options in `ClientValues`. */
type ClientArguments = Parsed<Partial<ClientValues>>;

interface Credentials {
  /** The source of the credentials, for messages: a flag, a variable, or a short description. */
  readonly from: string;
  readonly token?: string | undefined;
  readonly secret?: string;
  /** Why the credentials cannot be used, as a clause for an error message. */
  readonly problem?: string;
}

/** If the command has a --token option and its credentials are the cluster secret, sets --token to the operator token. */
export function withCredentials(original: Parsed): Parsed {
  if (!("token" in original.command.options)) return original;
  const parsed = withLocalClusterUrls(original);
  const { secret } = findCredentials(parsed) ?? {};
  if (secret === undefined) return parsed;
  return { ...parsed, values: { ...parsed.values, token: operatorToken(secret) } };
}

/**
 * If --data is given without a URL, fills in the URLs of the local cluster in that directory. `raftally doctor` is
 * exempt, because its --data names a directory to examine. RAFTALLY_DATA does not count as --data here, because the
 * variable may have been set for a node on this machine.
 */
function withLocalClusterUrls(parsed: ClientArguments): ClientArguments {
  const { command, source, values } = parsed;
  if (command.name === "doctor" || source("data") !== "flag" || source("url") !== "default") return parsed;
  const { data = DEFAULT_DATA } = values;
  const plan = storedPlan(data);
  if (plan === undefined) throw new StartRefusal(`${data} does not contain a local cluster: specify --url.`);
  return { ...parsed, values: { ...values, url: plan.members.map(({ api }) => api) } };
}

/** Reads the flags, the environment, or the data directory of a local cluster, which need not be running. */
export function findSecret(parsed: ClientArguments): string | undefined {
  const found = parsed.source("data") === "flag" ? readCredentials(parsed, "flag") : findCredentials(parsed);
  return found?.secret ?? storedPlan(parsed.values.data ?? DEFAULT_DATA)?.secret;
}

/**
 * Returns the first credentials that are found, in this order: flags, RAFTALLY_TOKEN, the secret of the local cluster,
 * a secret from the environment. The local cluster's secret has priority because a secret from the environment may
 * belong to a different cluster.
 */
function findCredentials(parsed: ClientArguments): Credentials | undefined {
  const { url = SHARED.url.fallback, data = DEFAULT_DATA } = parsed.values;
  const typed = readCredentials(parsed, "flag");
  if (typed !== undefined) return typed;
  const found = readCredentials(parsed, "environment");
  if (found?.token !== undefined) return found;
  const secret = localSecret(url, data);
  return secret === undefined ? found : { from: `the local cluster in ${data}`, secret };
}

/**
 * Reads the credentials from either the flags or the environment. An unusable environment variable may be meant for a
 * node rather than for this command, so it is reported in the `problem` field instead of being thrown.
 * @throws {UsageError} if a flag is unusable.
 */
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

/** Returns advice for an error that concerns tokens, permissions or a pause, or undefined for any other error. */
export function accessAdvice(parsed: ClientArguments, error: RaftallyError): string | undefined {
  const { name } = parsed.command;
  if (error instanceof OutcomeUnknown) {
    if (name === "token create")
      return `raftally token revoke ${parsed.positionals[0]}, then the same command again`;
    return /^(?:token|access|policy) /.test(name)
      ? "the same command again; it is safe to repeat"
      : undefined;
  }
  if (isPauseError(error)) return PAUSE_ADVICE;
  if (error.code === "MALFORMED_REQUEST" && error.message.includes("https://"))
    return "--url or RAFTALLY_URL with https://; the token has crossed the network unencrypted";
  if (error.code !== "TOKEN_REQUIRED" && error.code !== "NOT_ALLOWED") return undefined;
  const { from, token, problem } = findCredentials(parsed) ?? {};
  const asOperator = "--secret-file with the cluster secret, which grants every permission";
  if (problem !== undefined) return `${asOperator}: ${problem}`;
  if (from === undefined && ["backup", "export"].includes(name))
    return `--token (or RAFTALLY_TOKEN) with an operator token, such as the one that raftally dev prints, or ${asOperator}`;
  if (from === undefined) return `--token (or RAFTALLY_TOKEN) with a token of this cluster, or ${asOperator}`;
  if (token === undefined) return `the secret that the nodes use; the secret from ${from} does not match it`;
  const { url = SHARED.url.fallback, data = DEFAULT_DATA } = parsed.values;
  const orElse =
    localSecret(url, data) === undefined ? asOperator : "omit the token to authenticate as the operator";
  return `a different token from the one in ${from} (see raftally token create), or ${orElse}`;
}
