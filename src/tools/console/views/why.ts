/** The search field: shows the lines of `leasectl why` for a key, a lock or a lease. */

import { fetchStatus } from '../api.ts';
import { byId, element, setText } from '../dom.ts';
import { formatError, formatTime } from '../format.ts';
import { fetchExplanation } from '../why.ts';

const section = byId('search');
const field = byId<HTMLInputElement>('why-name');
const lines = byId('why');
const note = byId('why-note');
/** Identifies the latest search, so that the results of earlier ones are discarded. */
let latestSearch = 0;

/** Clears the result and discards any search in flight, because the next user may have other permissions. */
export function clearWhy(): void {
  latestSearch++;
  lines.replaceChildren();
  setText(note, '');
}

/** Explains a lock, and moves the view and the focus to the explanation. */
export async function explainLock(name: string): Promise<void> {
  field.value = name;
  const shown = showWhy(name, true);
  section.focus({ preventScroll: true });
  section.scrollIntoView({ block: 'nearest' });
  await shown;
  // The section has grown.
  if (document.activeElement === section) section.scrollIntoView({ block: 'nearest' });
}

async function showWhy(name: string, isLock: boolean): Promise<void> {
  clearWhy();
  const search = latestSearch;
  if (name === '') return;
  setText(note, 'Querying all members …');
  try {
    const rows = await fetchExplanation(name, await fetchStatus(), isLock);
    if (search !== latestSearch) return;
    for (const [label, text] of rows) {
      lines.append(element('dt', label.startsWith(' ') ? 'indented' : '', label.trim()), element('dd', '', text));
    }
    setText(note, `As of ${formatTime(Date.now())}`);
  } catch (error) {
    if (search === latestSearch) setText(note, `Search failed: ${formatError(error)}`);
  }
}

byId('why-form').addEventListener('submit', (event) => {
  event.preventDefault();
  void showWhy(field.value.trim(), false);
});
