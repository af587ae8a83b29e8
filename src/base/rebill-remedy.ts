/** Returns the advice for a period that a rebill has left out. @param amount - its `leftOut.amount`. */
export function formatRemedy(amount: bigint, format: (amount: bigint) => string = String): string {
  if (amount === 0n) return "No amount is certainly due.";
  return amount > 0n
    ? `Bill ${format(amount)} as a manual line.`
    : `Return ${format(-amount)} with a credit note or a grant.`;
}
