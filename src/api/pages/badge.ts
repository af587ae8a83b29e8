export interface BadgeStyle {
  readonly label: string;
  /** An SVG colour, such as `#0b63b8`. */
  readonly color: string;
}

/**
 * The approximate widths of characters in the font Verdana at size 11 px. Wide scripts such as Chinese count as 12 px.
 */
const WIDTHS: readonly (readonly [px: number, characters: RegExp])[] = [
  [3, /[ijlI|!.,:;'`]/],
  [4.5, /[ftr()[\]{}\s/-]/],
  [10, /[mwMW@%]/],
  [8, /[A-Z]/],
  [12, /[\u2e80-\u{10ffff}]/u],
];
const WIDTH_PX = 7;
const MARGIN_PX = 6;

/** Returns an SVG image, 20 px high, with the label on the left and the number on the right. */
export function drawBadge(value: string, { label, color }: BadgeStyle): string {
  const left = label === "" ? 0 : textWidth(label) + 2 * MARGIN_PX;
  const right = textWidth(value) + 2 * MARGIN_PX;
  const width = left + right;
  const name = escapeXml(label === "" ? value : `${label}: ${value}`);
  const texts = [
    ...(label === "" ? [] : [textAt(left / 2, label, textWidth(label))]),
    textAt(left + right / 2, value, textWidth(value)),
  ];
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="20" role="img" aria-label="${name}">`,
    `<title>${name}</title>`,
    `<clipPath id="r"><rect width="${width}" height="20" rx="3"/></clipPath>`,
    `<g clip-path="url(#r)"><rect width="${left}" height="20" fill="#444"/>`,
    `<rect x="${left}" width="${right}" height="20" fill="${color}"/></g>`,
    `<g fill="#fff" text-anchor="middle" font-family="Verdana,DejaVu Sans,Geneva,sans-serif" font-size="11">`,
    ...texts,
    "</g></svg>",
    "",
  ].join("\n");
}

/**
 * Draws text centred at `x`. Fonts differ between clients, so `textLength` stretches the text to the estimated `width`.
 */
function textAt(x: number, text: string, width: number): string {
  return `<text x="${x}" y="14" textLength="${width}" lengthAdjust="spacingAndGlyphs">${escapeXml(text)}</text>`;
}

function textWidth(text: string): number {
  const widths = Array.from(text, (char) => WIDTHS.find(([, known]) => known.test(char))?.[0] ?? WIDTH_PX);
  return Math.ceil(widths.reduce((sum, width) => sum + width, 0));
}

const ESCAPES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&#39;",
};

function escapeXml(text: string): string {
  return text.replace(/[&<>"']/g, (char) => ESCAPES[char] ?? "");
}
