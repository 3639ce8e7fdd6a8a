/** Formats the commands that messages suggest, so that they can be pasted into a shell whatever a name contains. */

/** Quotes a word if necessary. A Windows path gets double quotes, which Windows' shells read as Unix shells do. */
export function shellWord(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  if (word.includes('\\') && /^(?:[\w@+=:,./ ~-]|\\(?=[\w.]))+$/.test(word)) return `"${word}"`;
  return `'${word.replaceAll("'", "'\\''")}'`;
}

/** A tag that quotes each value. A last argument that begins with a dash gets `--`, or it would be a flag. */
export function shell(parts: TemplateStringsArray, ...values: readonly string[]): string {
  return values.reduce((text, value, index) => {
    const rest = parts[index + 1] ?? '';
    const isLastArgument = text.endsWith(' ') && rest === '' && index === values.length - 1;
    return `${text}${isLastArgument && value.startsWith('-') ? '-- ' : ''}${shellWord(value)}${rest}`;
  }, parts[0] ?? '');
}

export interface Suggestion {
  readonly name?: string | undefined;
  /** The `--namespace` that the user gave. Without it, the name would mean another key. */
  readonly namespace?: string | undefined;
  readonly token?: bigint | string | undefined;
  /** The flags that lead to the cluster, such as `--endpoints=db1:2379`. Without them, it might act on another one. */
  readonly connection?: readonly string[] | undefined;
}

const controls = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;

/** Messages escape control characters, which would change a name. Bash and zsh restore them inside `$'…'`. */
function printableWord(word: string): string {
  if (word.search(controls) < 0) return shellWord(word);
  const escapeBytes = (character: string): string => encodeURIComponent(character).replaceAll('%', '\\x');
  return `$'${word.replace(/['\\]/g, '\\$&').replace(controls, escapeBytes)}'`;
}

/** Returns a complete command of leasectl. */
export function formatCommand(command: string, { name, namespace, token, connection = [] }: Suggestion): string {
  const flags = Object.entries({ namespace, token }).flatMap(([flag, value]) =>
    value === undefined ? [] : [`--${flag}=${value}`],
  );
  const quote = (flag: string): string => flag.replace(/(?<==).*/s, printableWord);
  const words = ['leasectl', ...connection.map(quote), command, ...flags.map(quote)];
  if (name !== undefined) words.push(...(name.startsWith('-') ? ['--'] : []), printableWord(name));
  return words.join(' ');
}

/** Returns a complete command of leasectl, in double quotes. */
export function suggest(command: string, suggestion: Suggestion): string {
  return `"${formatCommand(command, suggestion)}"`;
}
