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

interface Suggestion {
  readonly name?: string | undefined;
  /** The `--namespace` that the user gave. Without it, the name would mean another key. */
  readonly namespace?: string | undefined;
  readonly token?: bigint | string | undefined;
}

/** Returns a complete command of leasectl, in double quotes. */
export function suggest(command: string, { name, namespace, token }: Suggestion): string {
  const flags = Object.entries({ namespace, token }).map(([flag, value]) =>
    value === undefined ? '' : ` --${flag}=${shellWord(String(value))}`,
  );
  return `"leasectl ${command}${flags.join('')}${name === undefined ? '' : shell` ${name}`}"`;
}
