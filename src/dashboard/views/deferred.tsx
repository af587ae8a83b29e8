/** All views except the cluster view. They are a separate script, so import this file only with `import()`. */

import type { VNode } from "preact";
import type { Route } from "../app/route.ts";
import { CounterPage } from "./counter.tsx";
import { CountersPage } from "./counters.tsx";
import { LimitsPage } from "./limits.tsx";
import { OperationsPage } from "./operations.tsx";
import { SubjectsPage } from "./subjects.tsx";

export function renderDeferredView(route: Route): VNode {
  if (route.view === "counter")
    return <CounterPage key={route.key} counterKey={route.key} query={route.query} />;
  if (route.view === "counters") return <CountersPage query={route.query} />;
  if (route.view === "limits") return <LimitsPage query={route.query} />;
  return route.view === "subjects" ? <SubjectsPage query={route.query} /> : <OperationsPage />;
}
