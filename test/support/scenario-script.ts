/** The format of the scenario files of Raft and the lessor, in which each command is followed by its output. */

/**
 * Passes each line that begins with `>` to `run`, and returns the text with the current output below it. Comments (`#`)
 * and empty lines are kept.
 */
export function runScript(text: string, run: (command: string) => readonly string[]): string {
  const lines: string[] = [];
  for (const line of text.split('\n')) {
    if (line.startsWith('>')) lines.push(line, ...run(line.slice(1).trim()).map((output) => `    ${output}`));
    else if (line.startsWith('#') || line === '') lines.push(line);
  }
  return lines.join('\n');
}
