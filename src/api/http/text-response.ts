/** A response that keeps its text. Reading the body of a `Response` costs more than the rest of a limit check. */

export interface TextResponse extends Response {
  source?: { readonly text: string; readonly headers: Readonly<Record<string, string>> };
}

export function textResponse(text: string, headers: Record<string, string>, status: number = 200): Response {
  const response: TextResponse = new Response(text, { status, headers });
  response.source = { text, headers };
  return response;
}
