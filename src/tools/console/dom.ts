/** DOM helpers. Untrusted strings are only ever inserted as text, never as markup. */
import { escapeControls } from '../../client/listing/escape.ts';

/** The element of `page.html` with this id. */
export function byId<T extends HTMLElement = HTMLElement>(id: string): T {
  const found = document.getElementById(id);
  if (found === null) throw new Error(`page.html has no ${id}`);
  return found as T;
}

export function element<Name extends keyof HTMLElementTagNameMap>(
  name: Name,
  className = '',
  ...content: readonly (string | Node)[]
): HTMLElementTagNameMap[Name] {
  const created = document.createElement(name);
  if (className !== '') created.className = className;
  created.append(...content.map((each) => (typeof each === 'string' ? escapeControls(each) : each)));
  return created;
}

/** Sets the text only if it differs, to preserve selections and avoid repeated screen reader announcements. */
export function setText(target: Node, text: string): void {
  const escaped = escapeControls(text);
  if (target.textContent !== escaped) target.textContent = escaped;
}
