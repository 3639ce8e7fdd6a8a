/** Fills a table whose cells are users' text, and whose rows each lead to the explanation of a lock. */
import { escapeControls } from '../../../client/listing/escape.ts';
import { element, setText } from '../dom.ts';
import { shownName, withoutNamespace } from '../scope.ts';
import { explainLock } from './why.ts';

export interface TableRow {
  /** The full name of the lock to explain. */
  readonly lock: string;
  /** The full name for the first cell. */
  readonly name: string;
  /** The other cells, each a text or several lines. */
  readonly cells: readonly (string | readonly string[])[];
  readonly isTroubled?: boolean;
}

const locksByRow = new WeakMap<Element, string>();

/** Hides the table if there are no rows. A lock keeps its rows, so that a refresh keeps the selection and the focus. */
export function showRows(table: HTMLTableElement, rows: readonly TableRow[]): void {
  const body = table.querySelector('tbody') as HTMLElement;
  const focused = body.querySelector<HTMLElement>(':focus');
  const unused = new Set(body.children);
  const placed = rows.map((data) => {
    const row = [...unused].find((each) => locksByRow.get(each) === data.lock) ?? newRow(table, data.lock);
    unused.delete(row);
    fillRow(row, data);
    return row;
  });
  for (const row of unused) row.remove();
  for (const [index, row] of placed.entries()) {
    if (body.children[index] !== row) body.insertBefore(row, body.children[index] ?? null);
  }
  table.hidden = rows.length === 0;
  // A row loses the focus when it is moved or removed.
  if (focused !== null) (focused.isConnected ? focused : table.closest('section'))?.focus({ preventScroll: true });
}

function fillRow(row: Element, { name, cells, isTroubled = false }: TableRow): void {
  row.classList.toggle('troubled', isTroubled);
  const button = row.querySelector('button') as HTMLElement;
  setText(button, shownName(name));
  button.title = `Explain ${escapeControls(withoutNamespace(name))}`;
  for (const [column, content] of cells.entries()) {
    const [cell, lines] = [row.children[column + 1] as Element, [content].flat()];
    cell.classList.toggle('empty', content === '-');
    while (cell.children.length > lines.length) cell.lastElementChild?.remove();
    for (const [index, line] of lines.entries()) {
      setText(cell.children[index] ?? cell.appendChild(element('div')), line);
    }
  }
}

function newRow(table: HTMLTableElement, lock: string): HTMLElement {
  const row = element('tr');
  // A narrow screen shows each cell's title beside it.
  for (const { textContent } of table.querySelectorAll('th')) {
    row.insertCell().setAttribute('data-title', textContent ?? '');
  }
  const button = element('button');
  row.firstElementChild?.append(button);
  row.addEventListener('click', ({ target }) => {
    // Selecting a token or a host name also ends with a click.
    const isSelecting = target !== button && getSelection()?.isCollapsed === false;
    if (!isSelecting) void explainLock(lock);
  });
  locksByRow.set(row, lock);
  return row;
}
