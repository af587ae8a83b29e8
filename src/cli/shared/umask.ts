/** Keeps users outside the owner's group from accessing the files that a command creates, including SQLite's own files. */

let inheritedUmask = 0o022;

export function restrictUmask(): void {
  // Node.js can read the current mask safely only by setting a new one.
  inheritedUmask = process.umask(0o077);
  process.umask(inheritedUmask | 0o007);
}

/** The mode that a new file or directory would have had without {@link restrictUmask}. */
export function unrestrictedMode(kind: "file" | "directory"): number {
  return (kind === "file" ? 0o666 : 0o777) & ~inheritedUmask;
}
