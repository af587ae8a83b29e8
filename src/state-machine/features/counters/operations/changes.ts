/** The table of changes. A new change needs its type in `Change`, and does not compile until it has a row. */

import type { ChangeDefinition } from "../../../storage/transaction/definition.ts";
import type { KeyedChange } from "../../../types.ts";
import { PREVIOUS_PREFIX } from "../period-choice.ts";
import { ADD } from "./add.ts";
import type { Add } from "./add-options.ts";
import { DELETE, type Delete } from "./delete.ts";
import { EXPIRE, type SetExpiry } from "./expire.ts";
import { RESIZE_HOLD, type ResizeHold } from "./resize-hold.ts";
import { RESOLVE_HOLD, type ResolveHold } from "./resolve-hold.ts";
import { SET, type SetValue } from "./set.ts";
import { ADD_FLOAT, ADD_TO_FIELD, DELETE_FIELDS, SET_FIELDS, SET_SMALL, type SmallChange } from "./small.ts";

export type Change = Add | SetValue | Delete | SetExpiry | ResolveHold | ResizeHold | SmallChange;

type Row<Kind> = ChangeDefinition<Extract<Change, { readonly kind: Kind }>>;

export const CHANGES: { readonly [Kind in Change["kind"]]: Row<Kind> } = {
  add: ADD,
  set: SET,
  delete: DELETE,
  expire: EXPIRE,
  resolveHold: RESOLVE_HOLD,
  resizeHold: RESIZE_HOLD,
  setSmall: SET_SMALL,
  addFloat: ADD_FLOAT,
  setFields: SET_FIELDS,
  deleteFields: DELETE_FIELDS,
  addToField: ADD_TO_FIELD,
};

export function changeDefinition<Kind extends Change["kind"]>(change: { readonly kind: Kind }): Row<Kind> {
  return CHANGES[change.kind];
}

/** The names of the periods that the leader must add to the log entry for this change. */
export function periodsNeeded(change: Change): string[] {
  const { per, resolved }: KeyedChange = change;
  if (per === undefined || resolved !== undefined) return [];
  return changeDefinition(change).usesPreviousPeriod?.(change) ? [per, PREVIOUS_PREFIX + per] : [per];
}
