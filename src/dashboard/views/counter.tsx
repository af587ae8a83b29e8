import type { VNode } from "preact";
import { Card } from "../app/card.tsx";

export function CounterPage({
  counterKey,
  query,
}: {
  readonly counterKey: string;
  readonly query: URLSearchParams;
}): VNode {
  return (
    <Card name="one-counter" title={counterKey}>
      {query.toString()}
    </Card>
  );
}
