/**
 * Renders the Mermaid blocks of the manual into docs/diagrams.json, so that the package needs neither Mermaid nor a
 * browser. The SVG has no style sheet, which the policy of /docs forbids, and takes its colours from the page.
 */

import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { lexer, walkTokens } from "marked";
import { DIAGRAMS_FILE, loadManual } from "../../src/api/reference/manual-files.ts";
import { ROOT } from "../../test/support/build-once.ts";
import { launch } from "../../test/support/chromium.ts";

/** Returns the source of every Mermaid block in the pages that a node serves. */
export function diagramSources(): readonly string[] {
  const sources: string[] = [];
  for (const file of [...loadManual().paths.keys()].filter((name) => name.endsWith(".md")).sort()) {
    const markdown = readFileSync(join(ROOT, file), "utf8");
    if (!markdown.includes("mermaid")) continue;
    void walkTokens(lexer(markdown), (token) => {
      if (token.type === "code" && token.lang === "mermaid") sources.push(token.text);
    });
  }
  return sources;
}

/** Maps each variable of the manual's style sheet to the variables of Mermaid's theme that get its colour. */
const COLORS: Readonly<Record<string, readonly string[]>> = {
  ink: [
    "primaryTextColor",
    "textColor",
    "nodeTextColor",
    "titleColor",
    "actorTextColor",
    "signalTextColor",
    "noteTextColor",
    "labelTextColor",
    "loopTextColor",
  ],
  "ink-soft": ["lineColor", "arrowheadColor", "signalColor"],
  "line-strong": [
    "nodeBorder",
    "clusterBorder",
    "actorBorder",
    "actorLineColor",
    "noteBorderColor",
    "labelBoxBorderColor",
  ],
  "busy-wash": ["mainBkg", "actorBkg", "labelBoxBkgColor"],
  "warn-wash": ["noteBkgColor"],
  paper: ["clusterBkg", "edgeLabelBackground"],
};

/** Runs in the browser. Mermaid gets a placeholder for each colour, and the computed styles become attributes. */
const RENDER = `async ({ source, id, colors }) => {
  const placeholders = Object.keys(colors).map((_, index) => "rgb(1, 2, " + index + ")");
  const themeVariables = Object.fromEntries(
    Object.values(colors).flatMap((names, index) => names.map((name) => [name, placeholders[index]])),
  );
  mermaid.initialize({
    theme: "base", look: "classic", htmlLabels: false, fontFamily: "sans-serif",
    themeVariables: { ...themeVariables, useGradient: false },
    flowchart: { wrappingWidth: 400, nodeSpacing: 40, rankSpacing: 80, curve: "linear" }, sequence: { mirrorActors: false, wrap: true, width: 170, actorMargin: 45 },
  });
  document.body.innerHTML = (await mermaid.render(id, source)).svg;
  const svg = document.querySelector("svg");
  const styles = [...svg.querySelectorAll("path, rect, circle, ellipse, polygon, line, text, tspan")].map((shape) => {
    const computed = getComputedStyle(shape);
    const names = /text|tspan/.test(shape.tagName)
      ? ["fill", "font-size", "font-weight", "text-anchor"]
      : ["fill", "stroke", "stroke-width", "stroke-dasharray"];
    return [shape, names.map((name) => [name, computed.getPropertyValue(name)])];
  });
  for (const [shape, values] of styles) {
    for (const [name, value] of values) {
      const variable = Object.keys(colors)[placeholders.indexOf(value)] ?? "ink-soft";
      shape.setAttribute(name, value.startsWith("rgb") ? "var(--" + variable + ")" : value);
    }
  }
  const isUsed = (element) => svg.outerHTML.includes("url(#" + element.id + ")");
  for (const element of svg.querySelectorAll("style, symbol, filter, marker")) if (!isUsed(element)) element.remove();
  for (const element of [svg, ...svg.querySelectorAll("*")]) {
    for (const name of element.getAttributeNames()) {
      if (/^(?:style|class|name|data-|aria-|xmlns)/.test(name) || (name === "id" && !isUsed(element))) element.removeAttribute(name);
    }
  }
  const labels = [...svg.querySelectorAll("text")].map((text) => [...text.childNodes].map((line) => line.textContent).join(" "));
  svg.setAttribute("role", "img");
  svg.setAttribute("aria-label", "Diagram: " + labels.filter((label) => label !== "").join("; "));
  return svg.outerHTML.replace(/(\\.\\d\\d)\\d+/g, "$1");
}`;

async function render(source: string): Promise<string> {
  const browser = await launch();
  try {
    const page = await browser.newPage();
    await page.addScriptTag({
      path: fileURLToPath(import.meta.resolve("@mermaid-js/tiny/dist/mermaid.tiny.js")),
    });
    const id = `diagram-${createHash("sha256").update(source).digest("hex").slice(0, 8)}`;
    return await page.evaluate(`(${RENDER})(${JSON.stringify({ source, id, colors: COLORS })})`);
  } finally {
    await browser.close();
  }
}

/** Starts Chromium only for a new or changed diagram. */
export async function writeDiagrams(): Promise<void> {
  const { diagrams } = loadManual();
  const rendered: Record<string, string> = {};
  for (const source of diagramSources()) rendered[source] = diagrams.get(source) ?? (await render(source));
  writeFileSync(join(ROOT, DIAGRAMS_FILE), `${JSON.stringify(rendered, null, 2)}\n`);
}
