/** The options that describe a rate limit or a quota, for `raftally limit` and `raftally policy`. */

import { choice, int64, optional, text } from "../cli-shared/index.ts";
import { PERIOD_OPTIONS } from "./period-options.ts";

export const RULE_OPTIONS = {
  max: optional("max", {
    placeholder: "N",
    help: "The total cost that is allowed in one window or period.",
    read: int64,
  }),
  window: optional("window", {
    placeholder: "TIME",
    help: "The length of the window, such as 1m.",
    read: text,
  }),
  algorithm: optional("algorithm", {
    placeholder: "NAME",
    help:
      "fixed (the default): count in a window that starts with its first call. sliding: add a falling share of " +
      "the previous window. bucket: allow --burst at once, and then --max per window at an even rate.",
    read: choice("fixed", "sliding", "bucket"),
  }),
  burst: optional("burst", {
    placeholder: "N",
    help: "The most that a bucket allows at once. The default is --max.",
    read: int64,
  }),
  per: {
    ...PERIOD_OPTIONS.per,
    help: "Instead of --window: limit each minute, hour, day, week, month or year.",
  },
  zone: PERIOD_OPTIONS.zone,
  anchor: PERIOD_OPTIONS.anchor,
  expires: optional("expires", {
    placeholder: "TIME",
    help: "With --per: keep a period's counter for this long after the period. By default, it is kept forever.",
    read: text,
  }),
};
