/** Compares the cluster time with the wall clocks, for `raftally doctor`, the dashboard and the log. */

/** A smaller difference is not reported, ms. The cluster corrects it by itself within 20 s. */
export const CLUSTER_TIME_OFF_MS = 10_000;

/**
 * Returns how far the cluster time is ahead of the clocks of a majority of the voters, in ms. Undefined if that is
 * unknown, or less than {@link CLUSTER_TIME_OFF_MS}.
 */
export function clusterTimeAheadMs(
  statuses: readonly { readonly id: string; readonly clockAheadMs?: number | undefined }[],
  voters: readonly string[],
): number | undefined {
  const offsets = voters.map((id) => -(statuses.find((status) => status.id === id)?.clockAheadMs ?? 0));
  const aheadMs = offsets.sort((a, b) => b - a)[Math.floor(voters.length / 2)] ?? 0;
  return aheadMs < CLUSTER_TIME_OFF_MS ? undefined : aheadMs;
}
