interface NoticeFacts {
  readonly kind: string;
  readonly budget?: string;
  readonly percent?: number;
  readonly limit: bigint;
  readonly cost?: bigint;
  readonly remaining?: bigint;
}

/** Says in a few words what a notice reports, such as "reached 80% of 1000". A kind of a later release is shown by its name. */
export function formatNotice(notice: NoticeFacts, format: (amount: bigint) => string = String): string {
  const { kind, budget, percent, limit, cost = 0n, remaining = 0n } = notice;
  if (kind === "budget")
    return `budget ${budget} ${formatNotice({ ...notice, kind: percent === undefined ? "refused" : "threshold" }, format)}`;
  if (kind === "threshold") return `reached ${percent}% of ${format(limit)}`;
  if (kind === "low") return `${format(remaining)} left`;
  if (kind === "refused") return `refused a cost of ${format(cost)}, with ${format(remaining)} left`;
  return kind === "exhausted" ? "credit is used up" : kind;
}
