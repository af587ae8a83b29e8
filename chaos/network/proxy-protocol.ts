/** The messages between the proxy process and its parent. */

import type { LinkFault } from "./types.ts";

export type ProxyRequest =
  | { readonly kind: "serve"; readonly to: string; readonly port: number; readonly target: number }
  | { readonly kind: "started"; readonly id: string; readonly pid: number }
  | { readonly kind: "setFault"; readonly from: string; readonly to: string; readonly linkFault: LinkFault }
  | { readonly kind: "traffic"; readonly from: string; readonly to: string }
  | { readonly kind: "reset"; readonly a: string; readonly b: string };

/** The response repeats the number of its request. */
export interface NumberedRequest {
  readonly number: number;
  readonly request: ProxyRequest;
}

export type ProxyResponse =
  | { readonly kind: "done"; readonly number: number; readonly value: unknown }
  | { readonly kind: "failed"; readonly number: number; readonly reason: string }
  /** Sent without a request if something makes all counts unreliable. */
  | { readonly kind: "unreliable"; readonly sentence: string };
