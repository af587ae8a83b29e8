/**
 * The page that every node serves at `/`. It uses plain TypeScript and no framework.
 *
 * The browser starts at this file, which listens to the nodes (live/), which update the model (model/), and mounts the
 * panels (panels/). The model uses neither the document nor a clock, so its tests need no browser.
 *
 * A panel is a function
 *
 *     mountThing(root: HTMLElement, store: Store): () => void
 *
 * - `root` is an empty element in a section whose heading exists already.
 * - The panel creates its elements once (`h` and `svg` in dom.ts) and subscribes to the store. After that it changes
 *   only what differs (`setText`, `setAttribute`, `keyed`), which preserves focus and selection.
 * - It returns a function that removes it.
 * - It has its own style sheet, imported by `style.css`. Colours and sizes are custom properties in `tokens.css`. The
 *   page's security policy forbids `style` attributes, so numbers are passed to the styles as custom properties
 *   (`vars`).
 * - Before it animates anything, it asks `motionIsWelcome`.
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
