import { useLayoutEffect, useState } from "preact/hooks";
import { useServices } from "../app/services.ts";
import type { ChartSeries } from "../model/history.ts";

/** Returns the samples of the last `seconds`, and renders again after each new sample. */
export function useSeries(seconds: number): ChartSeries {
  const { recorder } = useServices();
  const [, setVersion] = useState(0);
  useLayoutEffect(() => recorder.subscribe(() => setVersion((version) => version + 1)), [recorder]);
  return recorder.series(seconds);
}
