/** Maximum length of the body of a request, in bytes. */
const MAX_BODY = 65_536;

/** Reads the body of a request. Rejects with a `TypeError` if it is too long. */
export async function readBody(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<string> {
  const decoder = new TextDecoder();
  let [text, length] = ["", 0];
  for await (const chunk of chunks) {
    if ((length += chunk.length) > MAX_BODY) {
      throw new TypeError(`the request has more than ${MAX_BODY} bytes`);
    }
    text += decoder.decode(chunk, { stream: true });
  }
  return text + decoder.decode();
}
