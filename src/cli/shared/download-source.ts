import type { DownloadSource } from "../../backup/index.ts";
import type { Parsed } from "./command.ts";
import { withLocalNodes } from "./here.ts";
import { type ClientValues, DEFAULT_DATA } from "./options.ts";

export function toDownloadSource({ values, source }: Parsed<ClientValues>): DownloadSource {
  const { url, token, timeout, data = DEFAULT_DATA } = values;
  const isTimeoutDefault = source("timeout") === "default";
  return { urls: withLocalNodes(url, data), token, timeoutMs: timeout, isTimeoutDefault };
}
