/** The view of all locks, jobs or groups: its filter, its order, its pages and its notes. */
import type { ComponentChildren, JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { formatCount } from '../format.ts';
import { useReading } from '../reading.ts';
import { fullNames, matchesFilter } from '../scope.ts';
import { namesMax, type Survey, takeSurvey } from '../survey.ts';
import { Filter, paginate, Section, type ViewProps } from './parts.tsx';

export interface Kind<Item> {
  readonly title: string;
  readonly filterLabel: string;
  select(survey: Survey): readonly Item[];
  /** The full name. */
  nameOf(item: Item): string;
  /** Further texts that the filter searches. */
  keywords(item: Item): readonly string[];
  /** Items with a higher one come first. It is 0 for those that need no attention. */
  urgency(item: Item): number;
  /** Follows the number of those that need attention. */
  readonly attentionText: string;
  /** The beginnings of the keys of the items whose full name begins with this text. */
  prefixes(start: string): readonly string[];
  readonly Table: (props: { readonly items: readonly Item[]; readonly nowMs: number }) => JSX.Element;
  /** Says how to make an item appear. */
  readonly Empty: () => ComponentChildren;
}

const collator = new Intl.Collator('en', { numeric: true });

export function sortItems<Item>(kind: Kind<Item>, items: readonly Item[]): readonly Item[] {
  return items.toSorted(
    (a, b) => kind.urgency(b) - kind.urgency(a) || collator.compare(kind.nameOf(a), kind.nameOf(b)),
  );
}

export function describeCount<Item>(kind: Kind<Item>, items: readonly Item[]): string {
  const urgent = items.filter((item) => kind.urgency(item) > 0).length;
  return `${formatCount(items.length)} in total, ${urgent === 0 ? 'none' : formatCount(urgent)} ${kind.attentionText}`;
}

export const incompleteText = `Only the first ${formatCount(namesMax)} keys were searched.`;

export function Listing<Item>({ kind, route, survey }: ViewProps & { readonly kind: Kind<Item> }): JSX.Element {
  const filter = route.filter.trim();
  const isComplete = survey.data?.isComplete ?? true;
  // If there are too many keys, those that begin like the filter are searched too.
  const prefixes = isComplete || filter === '' ? [] : fullNames(filter).flatMap(kind.prefixes);
  const further = useReading<readonly Survey[]>(
    (isLocal, previous) => Promise.all(prefixes.map((prefix, index) => takeSurvey(prefix, isLocal, previous?.[index]))),
    { key: prefixes.join() },
  );
  const all = useMemo(() => {
    const found = [survey.data ?? [], further.data ?? []].flat().flatMap(kind.select);
    return sortItems(kind, [...new Map(found.map((item) => [kind.nameOf(item), item])).values()]);
  }, [survey.data, further.data]);
  const matches = useMemo(() => {
    const hasKeyword = (item: Item): boolean =>
      kind.keywords(item).some((text) => text.toLowerCase().includes(filter.toLowerCase()));
    return filter === '' ? all : all.filter((item) => matchesFilter(kind.nameOf(item), filter) || hasKeyword(item));
  }, [all, filter]);
  const { items, pager } = paginate(matches, route.page);
  return (
    <Section
      isMain
      title={kind.title}
      reading={survey}
      note={matches.length > 0 && describeCount(kind, matches)}
      controls={<Filter route={route} label={kind.filterLabel} />}
    >
      {!isComplete && <p class="hint">{`${incompleteText} To find others, type the beginning of a name.`}</p>}
      {items.length > 0 && <kind.Table items={items} nowMs={survey.data?.nowMs ?? 0} />}
      {items.length === 0 && <div class="empty">{filter === '' ? <kind.Empty /> : 'Nothing matches the filter.'}</div>}
      {pager}
    </Section>
  );
}

/** The ways to split a text into a namespace and a name, with `marker` between them. A slash in a name is escaped. */
export function markedPrefixes(start: string, mark: (name: string) => string): readonly string[] {
  const ends = [0, ...[...start.matchAll(/\//g)].map(({ index }) => index + 1)].slice(0, 4);
  return ends.map((end) => start.slice(0, end) + mark(start.slice(end)));
}
