/** The search field: shows the lines of `leasectl why` for a key, a lock or a lease. */

import { fetchStatus } from '../api.ts';
import { byId, element, setText } from '../dom.ts';
import { formatError } from '../format.ts';
import { fetchExplanation } from '../why.ts';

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

export async function showWhy(): Promise<void> {
  clearWhy();
  const [name, search] = [field.value.trim(), latestSearch];
  if (name === '') return;
  setText(note, 'Querying all members …');
  try {
    const rows = await fetchExplanation(name, await fetchStatus());
    if (search !== latestSearch) return;
    for (const [label, text] of rows) {
      lines.append(element('dt', label.startsWith(' ') ? 'indented' : '', label.trim()), element('dd', '', text));
    }
    setText(note, `As of ${new Date().toLocaleTimeString('en-GB')}`);
  } catch (error) {
    if (search === latestSearch) setText(note, `Search failed: ${formatError(error)}`);
  }
}
