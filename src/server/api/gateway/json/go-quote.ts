/** Quotes text like Go's strconv and encoding/json, so that responses match those of etcd's gateway. */
import { escapeGoRune } from '../../../../base/go-quote.ts';

/** Like encoding/json's `quoteChar`: a byte stands for the code point of its number. */
export function quoteGoByte(byte: number): string {
  return `'${escapeGoRune(byte, "'")}'`;
}

/**
 * Characters that JSON must escape, those that Go escapes too for use in web pages, and lone surrogates, which are
 * invalid.
 */
// biome-ignore lint/suspicious/noControlCharactersInRegex: JSON must escape them
const needsEscape = /[\x00-\x1f"\\<>&\u2028\u2029\ud800-\udfff]/;

/** A JSON string as `json.Marshal` prints it. */
export function jsonString(text: string): string {
  if (!needsEscape.test(text)) return `"${text}"`;
  let out = '';
  for (const char of text) out += needsEscape.test(char) ? escapeChar(char.codePointAt(0) ?? 0, char) : char;
  return `"${out}"`;
}

function escapeChar(code: number, char: string): string {
  if ('"\\\n\r\t'.includes(char)) return escapeGoRune(code, '"');
  if (code > 0xffff) return char;
  if (code >= 0xd800 && code <= 0xdfff) return '\\ufffd';
  return `\\u${code.toString(16).padStart(4, '0')}`;
}
