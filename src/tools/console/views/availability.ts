/** Shows the notice at the top of the page, and marks the data that is not current. */
import type { Notice } from '../availability.ts';
import { byId, element } from '../dom.ts';

const banner = byId('availability');
/** An unchanged notice is not rendered again, so that screen readers announce it once. */
let renderedState: string | undefined;

export function showNotice(notice: Notice | undefined): void {
  const state = JSON.stringify(notice);
  if (state === renderedState) return;
  renderedState = state;
  banner.hidden = notice === undefined;
  document.title = notice === undefined ? 'leasehold' : `${notice.title} · leasehold`;
  if (notice === undefined) return;
  const { severity, title, cause, effect, steps } = notice;
  banner.className = severity;
  banner.replaceChildren(element('h2', '', title), element('p', '', cause));
  if (effect !== undefined) banner.append(element('h3', '', 'What it means'), element('p', '', effect));
  if (steps === undefined) return;
  banner.append(element('h3', '', 'What to do'), element('ol', '', ...steps.map((step) => element('li', '', step))));
}

/** Dims the data of a section, and shows "Not current" beside its title. */
export function markStale(sectionId: string, isStale: boolean): void {
  byId(sectionId).classList.toggle('stale', isStale);
}
