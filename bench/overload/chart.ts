/** Draws the served load against the offered load. The manual serves only PNG files, so Chromium converts the SVG. */

import { existsSync, writeFileSync } from "node:fs";
import { chromium } from "playwright-core";
import { numberText } from "../report/format.ts";
import type { Spread } from "../report/statistics.ts";

const CHROMIUM = "/usr/bin/chromium";
const SIZE = { width: 760, height: 340 } as const;
const PLOT = { left: 80, right: 550, top: 16, bottom: 288 } as const;
const GRID_LINES_MAX = 5;
/** From the palette of Okabe and Ito, which color-blind readers can distinguish. */
const COLORS = ["#0072b2", "#009e73", "#d55e00", "#000000"] as const;

export interface Line {
  readonly label: string;
  /** Selects the color, so that a row looks the same in every chart. */
  readonly index: number;
  readonly isPeer: boolean;
  /** Calls a second, by rising load. */
  readonly points: readonly { readonly offered: number; readonly served: Spread }[];
}

function drawChart(lines: readonly Line[]): string {
  const highest = Math.max(...lines.flatMap(({ points }) => points.map(({ offered }) => offered)));
  const unit = 10 ** Math.floor(Math.log10(highest / GRID_LINES_MAX));
  const gap = unit * Math.ceil(highest / GRID_LINES_MAX / unit);
  const gaps = Math.ceil(highest / gap);
  const { left, right, top, bottom } = PLOT;
  const x = (rate: number): number => Math.round(left + ((right - left) * rate) / (gap * gaps));
  const y = (rate: number): number => Math.round(bottom - ((bottom - top) * rate) / (gap * gaps));
  const grid = Array.from({ length: gaps + 1 }, (_, at) => at * gap).map(
    (rate) => `<path d="M${left} ${y(rate)}H${right}" stroke="#e4e4e4"/>
      <text x="${left - 8}" y="${y(rate) + 4}" text-anchor="end">${numberText(rate)}</text>
      <text x="${x(rate)}" y="${bottom + 18}" text-anchor="middle">${numberText(rate)}</text>`,
  );
  const legendY = (at: number): number => top + 10 + 22 * at;
  const curves = lines.map(({ label, index, isPeer, points }, at) => {
    const color = COLORS[index % COLORS.length];
    const trace = (figure: keyof Spread): string[] =>
      points.map(({ offered, served }) => `${x(offered)} ${y(served[figure])}`);
    const dots = points.map(
      ({ offered, served }) => `<circle cx="${x(offered)}" cy="${y(served.median)}" r="3" fill="${color}"/>`,
    );
    return `<path d="M${[...trace("max"), ...trace("min").reverse()].join("L")}" fill="${color}" opacity="0.15"/>
      <path d="M${trace("median").join("L")}M${right + 18} ${legendY(at)}h24" fill="none" stroke="${color}"
      stroke-width="2" stroke-dasharray="${isPeer ? "6 3" : "none"}"/>${dots.join("")}
      <text x="${right + 48}" y="${legendY(at) + 4}">${label}</text>`;
  });
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${SIZE.width}" height="${SIZE.height}"
    font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#222">
    <rect width="100%" height="100%" fill="#fff"/>
    ${[...grid, ...curves].join("\n")}
    <text x="${right + 18}" y="${legendY(lines.length) + 12}" fill="#555">medians, with ranges shaded</text>
    <text x="${(left + right) / 2}" y="${bottom + 42}" text-anchor="middle">offered per second</text>
    <text transform="translate(18 ${(top + bottom) / 2}) rotate(-90)" text-anchor="middle">served within 1 s, per second</text>
  </svg>\n`;
}

/** Writes `name.svg`, and `name.png` if Chromium is installed. */
export async function writeChart(name: string, lines: readonly Line[]): Promise<void> {
  const svg = drawChart(lines);
  writeFileSync(`${name}.svg`, svg);
  if (!existsSync(CHROMIUM)) return;
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: ["--disable-lcd-text"] });
  try {
    const page = await browser.newPage({ viewport: SIZE });
    await page.setContent(`<body style="margin: 0">${svg}`);
    await page.screenshot({ path: `${name}.png` });
  } finally {
    await browser.close();
  }
}
