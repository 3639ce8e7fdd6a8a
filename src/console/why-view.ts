/** The search field: shows the lines of `leasectl why` for a key, a lock or a lease. */
import { byId, element, say } from './dom.ts';
import { look } from './member.ts';
import { why } from './why.ts';

const field = byId<HTMLInputElement>('why-name');
const lines = byId('why');
const note = byId('why-note');
/** Only the answer to the last question is shown. */
let questions = 0;

/** Takes the answer away, and one that is under way: it was for whoever asked. */
export function clearWhy(): void {
  questions++;
  lines.replaceChildren();
  say(note, '');
}

/** Answers what stands in the field. */
export async function showWhy(): Promise<void> {
  clearWhy();
  const [name, question] = [field.value.trim(), questions];
  if (name === '') return;
  say(note, 'Asking all members …');
  try {
    const rows = await why(name, await look(false));
    if (question !== questions) return;
    for (const [what, text] of rows)
      lines.append(element('dt', what.startsWith(' ') ? 'below' : '', what.trim()), element('dd', '', text));
    say(note, `As of ${new Date().toLocaleTimeString('en-GB')}`);
  } catch (error) {
    if (question === questions) say(note, `Not known: ${error instanceof Error ? error.message : String(error)}`);
  }
}
