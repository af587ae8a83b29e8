/** Whether animations are allowed. */

const query: MediaQueryList = matchMedia("(prefers-reduced-motion: reduce)");

/** False if the user has asked the system for reduced motion. The setting can change, so ask each time. */
export function isMotionAllowed(): boolean {
  return !query.matches;
}
