/** Decodes base64 in a JSON body like protojson: both alphabets, with or without padding. Line ends are ignored. */

const base64Pattern = /^[A-Za-z0-9+/_-]*={0,2}$/;

/** Undefined if the text is invalid. */
export function decodeBase64(text: string): Buffer | undefined {
  // `includes` is ten times faster than a regular expression that finds nothing.
  const plain = text.includes('\n') || text.includes('\r') ? text.replace(/[\r\n]/g, '') : text;
  const hasValidLength = plain.endsWith('=') ? plain.length % 4 === 0 : plain.length % 4 !== 1;
  return hasValidLength && base64Pattern.test(plain) ? Buffer.from(plain, 'base64') : undefined;
}
