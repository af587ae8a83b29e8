/** The limits of named labels. The state machine applies them, so they must be the same on all nodes. */

/** The most labels of a call, and the most names that a policy lists. */
export const NAMED_LABELS_MAX = 5;
export const LABEL_NAME: RegExp = /^[a-z][a-z0-9_]{0,31}$/;
export const LABEL_VALUE_BYTES_MAX = 64;

/** The name of the budget for a whole period. Any other budget is named `NAME=VALUE`. */
export const TOTAL_BUDGET = "total";
