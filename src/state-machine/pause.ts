/** The value of `PAUSED_SETTING`: what a restored or recovered cluster lacks. */

export interface Pause {
  /** The cluster lacks the writes since this cluster time, ms since 1970. */
  readonly time: number;
  /** True if the state was replayed to the end of an archived log. That log may have ended long before its cluster. */
  readonly isLogEnd?: boolean | undefined;
  /** After a restore to an earlier point: how many later erasures it has undone. Only release 3.0.0 undid revocations of tokens. */
  readonly undone?: { readonly erasures: number; readonly revocations: number } | undefined;
}

/** A time alone is stored as a plain number, which is the only form that release 2.0.0 wrote. */
export function encodePause({ time, isLogEnd, undone }: Pause): string {
  if (isLogEnd !== true && undone === undefined) return String(time);
  return JSON.stringify({ time, isLogEnd: isLogEnd || undefined, undone });
}

export function decodePause(text: string): Pause {
  return text.startsWith('{"time":') ? (JSON.parse(text) as Pause) : { time: Number(text) };
}

/** A cluster that is restored again before its repair lacks the writes of both losses. */
export function mergePauses(first: Pause, second: Pause): Pause {
  const add = (name: "erasures" | "revocations"): number =>
    (first.undone?.[name] ?? 0) + (second.undone?.[name] ?? 0);
  return {
    time: first.time,
    isLogEnd: first.isLogEnd && second.isLogEnd,
    undone: (first.undone ?? second.undone) && { erasures: add("erasures"), revocations: add("revocations") },
  };
}
