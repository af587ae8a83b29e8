import type { VNode } from "preact";
import { Card } from "../app/card.tsx";

export function OperationsPage(): VNode {
  return (
    <Card name="operations" title="Operations">
      {null}
    </Card>
  );
}
