/** Makes users' text safe to show in a terminal, a log or the console, and to use in a key. */

const controls = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Escapes the characters that would control a terminal, begin a line or reorder the surrounding text, except those in
 * `kept`. The escapes are JSON's, as in `\u001b`, so JSON keeps its meaning.
 */
export function escapeControls(text: string | Uint8Array, kept = ''): string {
  return (typeof text === 'string' ? text : decode(text)).replace(controls, (character) =>
    kept.includes(character) ? character : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Unless the bytes are UTF-8, those beyond ASCII are written as in `\xc8`. */
function decode(bytes: Uint8Array): string {
  try {
    return utf8.decode(bytes);
  } catch {
    return Array.from(bytes, (byte) => (byte < 0x80 ? String.fromCharCode(byte) : `\\x${byte.toString(16)}`)).join('');
  }
}

/** Makes a name one segment of a key, so that the keys of `a/b` are not among those of `a`. */
export function escapeSlashes(name: string): string {
  return name.replaceAll('%', '%25').replaceAll('/', '%2F');
}
