/** Fills a table whose cells are users' text, and whose rows each lead to the explanation of a lock. */
import { element, setText } from '../dom.ts';
import { explainLock } from './why.ts';

export interface LockRow {
  /** The exact name. Cells are escaped and shortened. */
  readonly lock: string;
  readonly cells: readonly string[];
}

const cellLengthMax = 120;
const locksByRow = new WeakMap<Element, string>();

/** Hides the table if there are no rows. A lock keeps its rows, so that a refresh keeps the selection and the focus. */
export function showRows(table: HTMLTableElement, rows: readonly LockRow[]): void {
  const body = table.querySelector('tbody') as HTMLElement;
  const unused = new Set(body.children);
  const placed = rows.map(({ lock, cells }) => {
    const row = [...unused].find((each) => locksByRow.get(each) === lock) ?? newRow(table, lock);
    unused.delete(row);
    for (const [column, text] of cells.entries()) {
      const cell = row.children[column] as Element;
      setText(cell.firstElementChild ?? cell, shorten(text));
    }
    return row;
  });
  for (const row of unused) row.remove();
  for (const [index, row] of placed.entries()) {
    if (body.children[index] !== row) body.insertBefore(row, body.children[index] ?? null);
  }
  table.hidden = rows.length === 0;
}

function shorten(text: string): string {
  const characters = [...text];
  return characters.length > cellLengthMax ? `${characters.slice(0, cellLengthMax).join('')}…` : text;
}

function newRow(table: HTMLTableElement, lock: string): HTMLElement {
  const row = element('tr');
  // A narrow screen shows each cell's title beside it.
  for (const { textContent } of table.querySelectorAll('th')) {
    row.insertCell().setAttribute('data-title', textContent ?? '');
  }
  const button = element('button');
  button.title = 'Explain this lock';
  row.firstElementChild?.append(button);
  row.addEventListener('click', ({ target }) => {
    // Selecting a token or a host name also ends with a click.
    const isSelecting = target !== button && getSelection()?.isCollapsed === false;
    if (!isSelecting) void explainLock(lock);
  });
  locksByRow.set(row, lock);
  return row;
}
