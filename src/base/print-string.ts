/** Matches text that JSON need not escape. */
const PLAIN = /^[ !#-[\]-~]*$/;

/** Like `JSON.stringify`, which takes several times as long for a short string. */
export function printString(text: string): string {
  return PLAIN.test(text) ? `"${text}"` : JSON.stringify(text);
}
