/** Removes the IDs from the name of a lock, so that the names which one piece of code takes become one pattern. */

const uuidOrEmail = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[\w.+-]{1,64}@[\w-]+(?:\.[\w-]+)+/gi;
const words = /[\p{L}\d]+/gu;
/** Hexadecimal, or a long word with a letter after a digit. */
const idWord = /^(?:(?=.*\d)[0-9a-f]{6,}|[a-f]{8,}|(?=.*\d[a-z]).{6,})$/i;

/** Replaces numbers, UUIDs, hashes and email addresses by `*`. */
export function patternOf(name: string): string {
  return name
    .replace(uuidOrEmail, '*')
    .replace(words, (word) => (idWord.test(word) ? '*' : word.replace(/\d+/g, '*')))
    .replace(/\*(?:[-_.:]?\*)+/g, '*');
}

/** The patterns that have `*` in place of one more word, and still have a word. */
export function widerPatterns(pattern: string): readonly string[] {
  const found = [...pattern.matchAll(words)];
  if (found.length < 2) return [];
  return found.map(({ 0: word, index }) => `${pattern.slice(0, index)}*${pattern.slice(index + word.length)}`);
}

/** Whether a name begins with `prefix`, in which `*` is any text. */
export function beginsWith(name: string, prefix: string): boolean {
  const [first = '', ...others] = prefix.split('*');
  let position = name.startsWith(first) ? first.length : -1;
  for (const part of others) {
    const found = position < 0 ? -1 : name.indexOf(part, position);
    position = found < 0 ? -1 : found + part.length;
  }
  return position >= 0;
}
