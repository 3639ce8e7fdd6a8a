/** Converts users' keys and values to text. */

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** A leading U+FEFF is part of the text. */
export function decodeUtf8(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}
