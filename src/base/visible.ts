/** Matches the common case, which needs no escaping: printable ASCII without spaces. */
const PLAIN = /^[!-~]*$/;
/** Matches a whole emoji. An emoji may contain invisible joiner characters, which must not be escaped. */
const EMOJI = String.raw`\p{Extended_Pictographic}(?:\ufe0f|\p{Emoji_Modifier})?(?:\u200d\p{Extended_Pictographic}(?:\ufe0f|\p{Emoji_Modifier})?)*`;
const UNSEEN = String.raw`[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}\u2800]|(?! )\p{Zs}|(?<=^ *) | (?= *$)`;
const EMOJI_OR_UNSEEN = new RegExp(`(${EMOJI})|${UNSEEN}`, "gu");
const WITH_MARKS = /(\P{M})(\p{M}+)/gu;

/**
 * Writes invisible characters as in `<U+00A0>`: control characters, unusual spaces, spaces at the ends, zero-width and
 * direction characters, and combining accents for which a composed character exists.
 */
export function visible(text: string): string {
  if (PLAIN.test(text)) return text;
  return text
    .replace(WITH_MARKS, (whole: string, letter: string, marks: string) =>
      whole.normalize("NFC") === whole ? whole : letter + Array.from(marks, named).join(""),
    )
    .replace(EMOJI_OR_UNSEEN, (found: string, emoji: string | undefined) => emoji ?? named(found));
}

function named(character: string): string {
  return `<U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}>`;
}
