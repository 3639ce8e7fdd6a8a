/** Fills a table whose cells are users' text. */
import { element, setText } from '../dom.ts';

const cellLengthMax = 120;

/** Hides the table if there are no rows. Rows are reused, so that a refresh keeps the user's selection. */
export function showRows(table: HTMLTableElement, rows: readonly (readonly string[])[]): void {
  const body = table.querySelector('tbody') as HTMLElement;
  while (body.children.length > rows.length) body.lastElementChild?.remove();
  for (const [index, cells] of rows.entries()) {
    const row = body.children[index] ?? body.appendChild(newRow(table));
    for (const [column, cell] of cells.entries()) setText(row.children[column] as Element, shorten(cell));
  }
  table.hidden = rows.length === 0;
}

function shorten(text: string): string {
  const characters = [...text];
  return characters.length > cellLengthMax ? `${characters.slice(0, cellLengthMax).join('')}…` : text;
}

/** A narrow screen shows each cell's title beside it. */
function newRow(table: HTMLTableElement): HTMLElement {
  const row = element('tr');
  for (const { textContent } of table.querySelectorAll('th')) {
    row.insertCell().setAttribute('data-title', textContent ?? '');
  }
  return row;
}
