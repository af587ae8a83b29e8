/**
 * The dashboard, which every node serves at `/`. It uses plain TypeScript and no framework.
 *
 * This file is the entry point. It subscribes to the nodes' event streams (live/), which update the model (model/),
 * and it mounts the panels (panels/). The model uses neither the DOM nor a clock, so its tests need no browser.
 *
 * The main input is the status snapshot (`NodePicture`) that every node sends four times a second.
 *
 * A panel is a function `mountThing(root: HTMLElement, store: ClusterStore): () => void`.
 *
 * - `root` is an empty element in a section that already has its heading.
 * - The panel creates its elements once (`h` and `svg` in dom.ts) and subscribes to the store. After that it updates
 *   only what differs (`setText`, `setAttribute`, `updateKeyedChildren`), which preserves focus and selection.
 * - The returned function unmounts the panel.
 * - Each panel has its own style sheet, imported by `style.css`. Colours and sizes are CSS variables in `tokens.css`.
 *   The Content Security Policy forbids `style` attributes, so panels pass numbers to CSS with `setCssVariables`.
 * - A panel checks `isMotionAllowed` before it animates anything.
 */

import { Access } from "./live/access.ts";
import { listen } from "./live/connection.ts";
import { rankUrls, Writer } from "./live/writer.ts";
import { mountAccess } from "./panels/access.ts";
import { mountChaos } from "./panels/chaos.ts";
import { mountCharts } from "./panels/charts.ts";
import { mountCounter } from "./panels/counter.ts";
import { mountEvents } from "./panels/events.ts";
import { mountExplorer } from "./panels/explorer.ts";
import { mountLog } from "./panels/log.ts";
import { mountNodes } from "./panels/nodes.ts";
import { mountPromises } from "./panels/promises.ts";
import { mountTopology } from "./panels/topology.ts";
import { mountVerdict } from "./panels/verdict.ts";
import { mountApiLink, mountFooter, mountShortcuts, mountTheme } from "./shell.ts";
import type { ClusterStore } from "./store.ts";
import { startTheme } from "./theme.ts";

function elementById(id: string): HTMLElement {
  const element = document.getElementById(id);
  if (element === null) throw new Error(`the page has no #${id}`);
  return element;
}

startTheme();
mountTheme(elementById("theme"));
const access = new Access(() => rankUrls(store.get(), "leader"));
const store: ClusterStore = listen(location.origin, access);
const writer = new Writer(store, access);
mountAccess(elementById("access"), { button: elementById("sign"), store, access });
mountApiLink(elementById("api"), store);
mountVerdict(elementById("verdict"), store);
const counter = mountCounter(elementById("counter"), store, writer);
mountTopology(elementById("topology"), store);
mountChaos(elementById("chaos"), store, access);
mountPromises(elementById("promises"), store, writer);
mountLog(elementById("log"), store);
mountCharts(elementById("charts"), store);
mountNodes(elementById("nodes"), store);
mountExplorer(elementById("explorer"), { store, writer, choose: (key) => counter.show(key) });
mountEvents(elementById("events"), store);
mountShortcuts(elementById("keys-button"), counter);
mountFooter(elementById("foot"), store);
void access.start();
