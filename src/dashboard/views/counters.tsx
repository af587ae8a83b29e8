import type { VNode } from "preact";
import { Card } from "../app/card.tsx";

export function CountersPage({ query }: { readonly query: URLSearchParams }): VNode {
  return (
    <Card name="counters" title="Counters">
      {query.toString()}
    </Card>
  );
}
