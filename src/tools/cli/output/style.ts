/** Terminal colours and line width. Output that does not go to a terminal stays plain. */

export interface Style {
  title(text: string): string;
  name(text: string): string;
  good(text: string): string;
  bad(text: string): string;
  /** Width of the terminal; unlimited outside one. */
  readonly columns: number;
}

export interface ScreenSize {
  readonly columns: number;
  readonly rows: number;
}

const colour = (code: number) => (text: string) => `\u001b[${code}m${text}\u001b[0m`;
const plain = (text: string): string => text;

export function createStyle(coloured: boolean, columns = Number.POSITIVE_INFINITY): Style {
  return coloured
    ? { title: colour(1), name: colour(36), good: colour(32), bad: colour(31), columns }
    : { title: plain, name: plain, good: plain, bad: plain, columns };
}
