/**
 * Keeps the view, its subject, filter and page in the fragment of the address, as in `#/locks?filter=invoice`. Names in
 * it are complete, so that it means the same to every user.
 */
import { redraw } from './redraw.ts';

const views = [
  '',
  'locks',
  'lock',
  'jobs',
  'job',
  'partitions',
  'group',
  'members',
  'leases',
  'events',
  'why',
] as const;
export type View = (typeof views)[number];

const parameters = ['namespace', 'name', 'filter', 'page'] as const;
type Parameters = Readonly<Record<(typeof parameters)[number], string>>;

export interface Route extends Parameters {
  /** Empty for the overview. */
  readonly view: View;
}

export function currentRoute(): Route {
  const [, path, query] = /^#\/(\w*)\??(.*)$/s.exec(location.hash) ?? [];
  const search = new URLSearchParams(query);
  const values = Object.fromEntries(parameters.map((name) => [name, search.get(name) ?? ''])) as Parameters;
  return { ...values, view: views.find((each) => each === path) ?? '' };
}

export function href(view: View, values: Partial<Parameters> = {}): string {
  const search = new URLSearchParams(parameters.flatMap((name) => (values[name] ? [[name, values[name]]] : [])));
  return `#/${view}${search.size === 0 ? '' : '?'}${String(search).replaceAll('%2F', '/')}`;
}

/** Changes the address without adding to the browser's history. */
export function changeRoute(change: Partial<Route>): void {
  const route = { ...currentRoute(), ...change };
  history.replaceState(null, '', href(route.view, route));
  redraw();
}
