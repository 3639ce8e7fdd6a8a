/** The search field: shows the lines of `leasectl why` for a lock, a job, a key or a lease, and keeps them current. */

import type { Row } from '../../diagnosis/rows.ts';
import { fetchStatus } from '../api.ts';
import { byId, element, setText } from '../dom.ts';
import { formatTime } from '../format.ts';
import { describeFailure, fullNames, shownName, withoutNamespace } from '../scope.ts';
import { fetchExplanation } from '../why.ts';
import { Refresher } from './refresher.ts';

interface Query {
  /** The full names or lease IDs that the user may mean, the likeliest first. */
  readonly names: readonly string[];
  readonly isLock: boolean;
}

const section = byId('search');
const field = byId<HTMLInputElement>('why-name');
const lines = byId('why');
const note = byId('why-note');
let query: Query = { names: [], isLock: false };

const refresher = new Refresher({
  id: section.id,
  read: () => readRows(query),
  show: (rows) => show(rows, rows.length === 0 ? '' : `As of ${formatTime(Date.now())}`),
  showFailure(error, isTemporary) {
    if (!isTemporary) show([], '');
    setText(note, describeFailure(error));
  },
});

/** Call at every poll. */
export function pollWhy(isOutage: boolean): void {
  refresher.poll(isOutage);
}

/** Clears the result and discards any search in flight, because the next user may have other permissions. */
export function clearWhy(): void {
  field.value = '';
  void search({ names: [], isLock: false });
}

/** Explains a lock, and moves the view and the focus to the explanation. */
export async function explainLock(name: string): Promise<void> {
  field.value = withoutNamespace(name);
  const shown = search({ names: [name], isLock: true });
  section.focus({ preventScroll: true });
  section.scrollIntoView({ block: 'nearest' });
  await shown;
  // The section has grown.
  if (document.activeElement === section) section.scrollIntoView({ block: 'nearest' });
}

function search(next: Query): Promise<void> {
  query = next;
  show([], 'Querying all members …');
  return refresher.refresh();
}

/** Explains the first name that exists. */
async function readRows({ names: [first, ...others], isLock }: Query): Promise<readonly Row[]> {
  if (first === undefined) return [];
  const status = await fetchStatus();
  const rows = await fetchExplanation(first, status, isLock);
  for (const name of exists(rows) ? [] : others) {
    const otherRows = await fetchExplanation(name, status, isLock).catch(() => []);
    if (exists(otherRows)) return otherRows;
  }
  return rows;
}

function exists(rows: readonly Row[]): boolean {
  return rows.length > 0 && !/^no .* of that name/.test(rows.at(-1)?.[1] ?? '');
}

/** Reuses the elements, so that a refresh keeps a selection in the lines that stay the same. */
function show(rows: readonly Row[], noteText: string): void {
  while (lines.children.length > 2 * rows.length) lines.lastElementChild?.remove();
  for (const [index, [label, text]] of rows.entries()) {
    const term = lines.children[2 * index] ?? lines.appendChild(element('dt'));
    term.classList.toggle('indented', label.startsWith(' '));
    setText(term, shownName(label.trim()));
    setText(term.nextElementSibling ?? lines.appendChild(element('dd')), text);
  }
  setText(note, noteText);
}

byId('why-form').addEventListener('submit', (event) => {
  event.preventDefault();
  const typed = field.value.trim();
  // A lease ID has no namespace.
  const names = new Set([...fullNames(typed), ...(/^(0x)?[0-9a-f]+$/i.test(typed) ? [typed] : [])]);
  void search({ names: typed === '' ? [] : [...names], isLock: false });
});
