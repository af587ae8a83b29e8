/** Formats text for a page. */

export function escaped(text: string): string {
  return text.replace(/[&<>"]/g, (sign) => `&#${sign.charCodeAt(0)};`);
}

/** A number with thousands separators: 12,345. */
export function grouped(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

/** A duration for readers: 85 ms, 1.4 s. */
export function duration(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(ms < 10_000 ? 2 : 1)} s`;
}

/** If a row has fewer cells than the head, its last cell spans the remaining columns. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const body = rows.map((row) => {
    const cells = row.map((cell, at) => {
      const span = at === row.length - 1 && row.length < head.length ? ` colspan="${head.length - at}"` : "";
      return `<td${span}>${cell}</td>`;
    });
    return `<tr>${cells.join("")}</tr>`;
  });
  const titles = head.map((title) => `<th>${title}</th>`).join("");
  return `<div class="scroll"><table><thead><tr>${titles}</tr></thead><tbody>\n${body.join("\n")}\n</tbody></table></div>`;
}
