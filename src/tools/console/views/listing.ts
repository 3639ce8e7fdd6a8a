/** A table of locks or jobs with its filter, its pages and its note. */
import { byId, setText } from '../dom.ts';
import { formatCount } from '../format.ts';
import type { Found } from '../keys.ts';
import { describeFailure, fullNames, matchesFilter } from '../scope.ts';
import { Refresher } from './refresher.ts';
import { showRows, type TableRow } from './table.ts';

/** A row takes several lines on a narrow screen, as in locks.css. */
const pageLength = (): number => (matchMedia('(max-width: 1000px)').matches ? 10 : 25);
const typingPauseMs = 200;

export interface ListingSource<Item> {
  readonly sectionId: string;
  /** Begins the IDs of the section's other elements. */
  readonly tableId: string;
  /** Finds the items whose full name begins with the prefix. */
  find(prefix: string, isLocal: boolean): Promise<Found<Item>>;
  /** These items come first. */
  needsAttention(item: Item): boolean;
  /** Follows their number in the note. */
  readonly attentionText: string;
  readRows(items: readonly Item[], isLocal: boolean): Promise<readonly TableRow[]>;
}

interface Page {
  readonly rows: readonly TableRow[];
  /** The indexes of its first item and of the next page's, among `total`. */
  readonly from: number;
  readonly to: number;
  readonly total: number;
  readonly note: string;
}

const emptyPage: Page = { rows: [], from: 0, to: 0, total: 0, note: '' };

export class Listing<Item extends { readonly name: string }> {
  readonly #source: ListingSource<Item>;
  readonly #refresher: Refresher<Page>;
  readonly #filter: HTMLInputElement;
  /** The index of the first item to show. */
  #from = 0;
  #typingTimer: number | undefined;

  constructor(source: ListingSource<Item>) {
    this.#source = source;
    this.#refresher = new Refresher({
      id: source.sectionId,
      read: (isLocal) => this.#readPage(isLocal),
      show: (page) => this.#show(page),
      showFailure: (error, isTemporary) => {
        if (!isTemporary) this.#show(emptyPage);
        setText(this.#part('note'), describeFailure(error));
      },
    });
    this.#filter = this.#part('filter') as HTMLInputElement;
    this.#filter.addEventListener('input', () => {
      clearTimeout(this.#typingTimer);
      this.#typingTimer = setTimeout(() => this.#turnTo(0), typingPauseMs);
    });
    this.#part('previous').addEventListener('click', () => this.#turnTo(this.#from - pageLength()));
    this.#part('next').addEventListener('click', () => this.#turnTo(this.#from + pageLength()));
  }

  /** Call at every poll. During an outage, the table shows the member's own copy. */
  poll(isOutage: boolean): void {
    this.#refresher.poll(isOutage);
  }

  /** Call when the user changes, because the next one may have other permissions. */
  clear(): void {
    clearTimeout(this.#typingTimer);
    this.#filter.value = '';
    this.#refresher.reset();
    this.#show(emptyPage);
  }

  #part(name: string): HTMLElement {
    return byId(`${this.#source.tableId}-${name}`);
  }

  #turnTo(from: number): void {
    this.#from = Math.max(0, from);
    void this.#refresher.refresh();
  }

  async #readPage(isLocal: boolean): Promise<Page> {
    const [filter, length] = [this.#filter.value.trim(), pageLength()];
    const { items, isComplete } = await this.#search(filter, isLocal);
    const urgent = items.filter(this.#source.needsAttention);
    const total = items.length;
    const from = length * Math.floor(Math.max(0, Math.min(this.#from, total - 1)) / length);
    const to = Math.min(total, from + length);
    const rows = await this.#source.readRows([...new Set([...urgent, ...items])].slice(from, to), isLocal);
    const [first, last, all] = [from + 1, to, total].map(formatCount);
    const size = total > length ? `${first} to ${last} of ${all}` : `${all} in total`;
    const count = `${size}, ${urgent.length === 0 ? 'none' : formatCount(urgent.length)} ${this.#source.attentionText}.`;
    const notes = [
      total > 0 ? count : filter === '' ? 'None found.' : 'No name matches the filter.',
      !isComplete && 'There are too many keys to search all: type the beginning of a name.',
      isLocal && "This is one member's last known state. Holders may have given up.",
    ];
    return { rows, from, to, total, note: notes.filter(Boolean).join(' ') };
  }

  /** Returns the matches, sorted by name. If there are too many keys, it also searches those that begin alike. */
  async #search(filter: string, isLocal: boolean): Promise<Found<Item>> {
    const all = await this.#source.find('', isLocal);
    const prefixes = all.isComplete || filter === '' ? [] : fullNames(filter);
    const found = [all, ...(await Promise.all(prefixes.map((prefix) => this.#source.find(prefix, isLocal))))];
    const byName = new Map(found.flatMap(({ items }) => items).map((item) => [item.name, item]));
    const matches = [...byName.values()].filter(({ name }) => matchesFilter(name, filter));
    return { items: matches.sort((a, b) => (a.name < b.name ? -1 : 1)), isComplete: all.isComplete };
  }

  #show({ rows, from, to, total, note }: Page): void {
    this.#from = from;
    showRows(byId(this.#source.tableId), rows);
    setText(this.#part('note'), note);
    for (const [name, isAtEnd] of Object.entries({ previous: from === 0, next: to === total })) {
      this.#part(name).hidden = to - from === total;
      // A button that is `disabled` would lose the focus.
      this.#part(name).setAttribute('aria-disabled', String(isAtEnd));
    }
  }
}
