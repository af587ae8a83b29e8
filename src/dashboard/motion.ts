const query: MediaQueryList = matchMedia("(prefers-reduced-motion: reduce)");

/** False if the user prefers reduced motion. The setting can change at any time, so do not cache the result. */
export function isMotionAllowed(): boolean {
  return !query.matches;
}
