/** Makes text safe to print in a terminal, and to paste into a shell. */

/** Escapes control characters in text from a server or a user, so that the terminal does not interpret them. */
export function printable(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\\]/gu, (char) => {
    if (char === "\\") return "\\\\";
    return `\\u{${(char.codePointAt(0) ?? 0).toString(16)}}`;
  });
}

/** Quotes `text` for a shell, unless it is safe as a single word without quotes. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
