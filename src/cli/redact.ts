/**
 * Keeps tokens, secrets and passwords out of error messages. A password with an unescaped `#`, `/` or `@` makes its URL invalid or
 * changes its meaning, so the URL parser is of no use here: everything between `://` and the last `@` counts as secret.
 */

import { visible } from "../base/index.ts";
import type { Terminal } from "./shared/index.ts";

/** Matches a comma that separates two items of a list of URLs or of members (`n2=host:4100@…`). */
const LIST_SEPARATOR = /,(?=\s*(?:[\w+]+:\/\/|[\w.-]+=[^,@]*:\d+@))/;

/** Pairs of a pattern and its replacement. A secret that may be short is matched with its delimiter, such as `@`. */
const SECRETS: readonly (readonly [pattern: RegExp, replacement: string])[] = [
  [/(?<=[?&])password=[^&]+/, "password=***"],
  // Credentials before an @ in a URL. The pattern skips an @ that is followed by a scheme (as in --members), and an @
  // in the path that has no colon before it.
  [/(?<=:\/\/)(?:[^/]*:.*|[^/]+)@(?![\w+]+:\/\/)/s, "***@"],
  // Credentials without a scheme, as in user:password@host:port.
  [/(?<=^(?:--[a-z-]+=)?)[^:=]*:(?!\/\/).+@(?=[^@/]+:\d+$)/s, "***@"],
  // A token with stray characters. Unlike the name of a file, random text keeps changing case inside a word.
  [/raftally_(?=(?:[\w-]*?(?:[a-z]\d*[A-Z]|[A-Z\d][A-Z]\d*[a-z])){2})[\w-]{43,}/, "raftally_..."],
  // An API token in any position, as in `--token Bearer TOKEN`. A capital letter distinguishes it from a name of the same
  // length. The replacement is a valid token, because the masked arguments are parsed again.
  [/raftally_(?=[\w-]*[A-Z])(?:operator_|member_)?[\w-]{43}(?![\w-])/, "raftally_..."],
  // The flag and its value in one argument, as in the `args` of a container.
  [/^--secret .+/s, "--secret ***"],
  // A variable that follows the command's name instead of preceding it.
  [/^RAFTALLY_(?:SECRET|TOKEN)=.+/s, "RAFTALLY_***"],
  // A private key in place of the name of its file.
  [/(?<=PRIVATE KEY-----).+-----END/s, "***-----END"],
];

/** Matches --token or --secret with any kind of dash, up to where a value in the same argument starts. */
export const SECRET_FLAG = /^[\p{Pd}\u2212]+(token|secret)(?:=|$)/u;
const SEPARATED_FLAG = /(?:^| )--(?:token|secret)(?:=|[= ]Bearer)$/;

type Secret = readonly [text: string, replacement: string];

function findSecrets(argument: string): readonly Secret[] {
  const secrets: Secret[] = [];
  for (const part of argument.split(LIST_SEPARATOR))
    for (const [pattern, replacement] of SECRETS) {
      const [text] = pattern.exec(replaceSecrets(part, secrets)) ?? [];
      if (text !== undefined) secrets.push([text, replacement]);
    }
  return secrets;
}

/** The forms in which a message can contain a secret: escaped, normalised as part of a URL, or as typed. */
function spellings(text: string): readonly string[] {
  const normalised = URL.parse(`http://${text}x`)?.href.slice("http://".length, -1);
  const asPath = text.endsWith("@") && normalised?.endsWith("@") === true ? [normalised] : [];
  return [JSON.stringify(text).slice(1, -1), visible(text), ...asPath, text];
}

function replaceSecrets(text: string, secrets: readonly Secret[]): string {
  return secrets.reduce((rest, [secret, replacement]) => rest.replaceAll(secret, replacement), text);
}

/** Masks the credentials in an argument or in the value of a variable. */
export function redact(argument: string): string {
  return replaceSecrets(argument, findSecrets(argument));
}

/** Also masks a secret that a space has separated from its flag, as in `--secret Bearer SECRET`. */
export function redactArguments(argv: readonly string[]): readonly string[] {
  return argv.map((word, at) =>
    SEPARATED_FLAG.test(`${argv[at - 2]} ${argv[at - 1]}`) && !SECRET_FLAG.test(word) ? "***" : redact(word),
  );
}

/** Masks the values of --token and --secret in a valid command line. */
export function redactFlags(line: readonly string[]): readonly string[] {
  const flags = line.map((word) => SECRET_FLAG.exec(word)?.[0]);
  return line.map((word, at) => {
    if (flags[at]?.endsWith("=") === true) return `${flags[at]}***`;
    return flags[at - 1]?.endsWith("=") === false ? "***" : word;
  });
}

/** Returns a terminal whose error output masks the credentials that occur in `given`. */
export function redactErrors(terminal: Terminal, given: readonly string[]): Terminal {
  const secrets = given
    .flatMap(findSecrets)
    .flatMap(([text, replacement]) => spellings(text).map((form): Secret => [form, replacement]));
  if (secrets.length === 0) return terminal;
  const { nonBlocking } = terminal;
  return {
    ...terminal,
    error: (line) => terminal.error(replaceSecrets(line, secrets)),
    ...(nonBlocking === undefined ? {} : { nonBlocking: () => redactErrors(nonBlocking(), given) }),
  };
}
