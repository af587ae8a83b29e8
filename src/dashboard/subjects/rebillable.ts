import { type Grant, Refused, type SubjectLimit } from "../../client/index.ts";
import { useLimits } from "../limits/use-limits.ts";

/**
 * Returns the IDs of the spent, expired and voided grants whose usage can be billed again. Only the grant that has paid last in the
 * running period can, and only a dry run tells which one that is.
 */
export function useRebillable(
  { policy, subject, key }: SubjectLimit,
  grants: readonly Grant[] = [],
): readonly string[] {
  const paying = grants.filter(({ used }) => used > 0n);
  const candidates = paying.filter(({ state }) => state !== "live");
  const [{ data = [] }] = useLimits(
    // A subject can have hundreds of grants, so the dry runs repeat only if their results are likely to differ.
    [key, paying.length, ...candidates.map(({ id, used }) => `${id} ${used}`)].join(),
    async (client, options) => {
      const ids: string[] = [];
      for (const { id } of candidates) {
        try {
          await client.grants.void(policy, subject, id, { ...options, rebill: true, dryRun: true });
          ids.push(id);
        } catch (error) {
          if (!(error instanceof Refused)) throw error;
        }
      }
      return ids;
    },
    null,
  );
  return data;
}
