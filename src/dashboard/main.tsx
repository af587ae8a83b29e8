/**
 * The dashboard, which every node serves at `/`, `/counters`, `/operations`, `/limits` and `/subjects`. It is a Preact application.
 *
 * This file is the entry point. It subscribes to the nodes' event streams (live/), which update the model (model/).
 * The model uses neither the DOM nor a clock, so its tests need no browser. Its main input is the status snapshot
 * (`NodePicture`) that every node sends four times a second.
 *
 * - app/ has the frame of the page, the router, and the hooks through which components read the model.
 * - views/ has one component for each URL. The cluster view is made of panels/, and the others are loaded after it.
 * - Each component has its own style sheet, imported by `style.css`. Colours and sizes are CSS variables in `tokens.css`.
 * - A component checks `isMotionAllowed` before it animates anything.
 */

import { render } from "preact";
import { App } from "./app/app.tsx";
import { ServicesContext } from "./app/services.ts";
import { homeUrl } from "./home-url.ts";
import { Access } from "./live/access.ts";
import { listen } from "./live/connection.ts";
import { Recorder } from "./live/recorder.ts";
import { rankUrls, Writer } from "./live/writer.ts";
import { ElectionRecord } from "./replay/record.ts";
import type { ClusterStore } from "./store.ts";
import { startTheme } from "./theme.ts";

startTheme();
const access = new Access(() => rankUrls(store.get(), "leader"));
const elections = new ElectionRecord();
const store: ClusterStore = listen(homeUrl(), access, elections);
const writer = new Writer(store, access, () => elections.addClick());
render(
  <ServicesContext.Provider value={{ store, access, writer, elections, recorder: new Recorder(store) }}>
    <App />
  </ServicesContext.Provider>,
  document.body,
);
void access.follow(() => document.hidden);
