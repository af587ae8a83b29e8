/** Draws the served load against the offered load. The manual serves only PNG files, so Chromium converts the SVG. */

import { existsSync, writeFileSync } from "node:fs";
import { chromium } from "playwright-core";

const CHROMIUM = "/usr/bin/chromium";
const SIZE = { width: 760, height: 340 } as const;
const PLOT = { left: 64, right: 530, top: 16, bottom: 288 } as const;
const GRID_STEP = 0.25;
/** The palette of Okabe and Ito, which color-blind readers can distinguish. */
const COLORS = ["#0072b2", "#56b4e9", "#009e73", "#cc79a7", "#e69f00", "#d55e00", "#000000"] as const;

export interface Line {
  readonly label: string;
  /** Selects the color, so that a row looks the same in every chart. */
  readonly index: number;
  readonly isPeer: boolean;
  /** Both are multiples of the capacity. */
  readonly steps: readonly { readonly factor: number; readonly served: number }[];
}

function drawChart(lines: readonly Line[]): string {
  const steps = lines.flatMap((line) => line.steps);
  const factors = [...new Set([0, ...steps.map(({ factor }) => factor)])];
  const rows = Math.ceil(Math.max(1, ...steps.map(({ served }) => served)) / GRID_STEP);
  const { left, right, top, bottom } = PLOT;
  const x = (factor: number): number => Math.round(left + ((right - left) * factor) / Math.max(...factors));
  const y = (served: number): number => Math.round(bottom - ((bottom - top) * served) / (rows * GRID_STEP));
  const grid = Array.from({ length: rows + 1 }, (_, row) => row * GRID_STEP).map(
    (served) => `<path d="M${left} ${y(served)}H${right}" stroke="${served % 1 === 0 ? "#999" : "#e4e4e4"}"/>
      <text x="${left - 8}" y="${y(served) + 4}" text-anchor="end">${served}</text>`,
  );
  const ticks = factors.map(
    (one) => `<text x="${x(one)}" y="${bottom + 18}" text-anchor="middle">${one}</text>`,
  );
  const curves = lines.map(({ label, index, isPeer, steps: own }, at) => {
    const color = COLORS[index % COLORS.length];
    const points = own.map(({ factor, served }) => `L${x(factor)} ${y(served)}`).join("");
    const dots = own.map(
      ({ factor, served }) => `<circle cx="${x(factor)}" cy="${y(served)}" r="3" fill="${color}"/>`,
    );
    const legendY = top + 10 + 22 * at;
    return `<path d="M${x(0)} ${y(0)}${points}M${right + 18} ${legendY}h24" fill="none" stroke="${color}"
      stroke-width="2" stroke-dasharray="${isPeer ? "6 3" : "none"}"/>${dots.join("")}
      <text x="${right + 48}" y="${legendY + 4}">${label}</text>`;
  });
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${SIZE.width}" height="${SIZE.height}"
    font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#222">
    <rect width="100%" height="100%" fill="#fff"/>
    ${[...grid, ...ticks, ...curves].join("\n")}
    <text x="${(left + right) / 2}" y="${bottom + 42}" text-anchor="middle">offered load ÷ capacity</text>
    <text transform="translate(18 ${(top + bottom) / 2}) rotate(-90)" text-anchor="middle">served within 1 s ÷ capacity</text>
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
