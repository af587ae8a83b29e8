/** The warning about a usage row with `aboveLimit`, for the API and the CLI. */
export function formatAboveLimit(key: string, amount?: bigint): string {
  return (
    `After a dated change of plan, the included usage of ${key} is ${amount === undefined ? "" : `${amount} `}above its limit. ` +
    "If the higher limit was a mistake, bill that usage again: see /docs/how-to/support#undo-a-mistaken-plan on any node."
  );
}
