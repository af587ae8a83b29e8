/** Gives finished files their names durably. Exports and local clusters do so too, so this folder does not load the store. */

export { fileExistsError, publishFile } from "./publish.ts";
export { syncFolder } from "./sync-folder.ts";
