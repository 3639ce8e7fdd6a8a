/**
 * Shows the table of `leasectl locks`. Its first screen is refreshed periodically. Later screens show the state at that
 * refresh.
 */
import { lockRows } from '../../../client/listing/format.ts';
import type { LockInfo } from '../../../client/listing/read.ts';
import { ApiError } from '../api.ts';
import { byId, setText } from '../dom.ts';
import { formatCount, formatError, formatTtl } from '../format.ts';
import { holdersShownMax, LockList } from '../locks.ts';
import { markStale } from './availability.ts';
import { type LockRow, showRows } from './table.ts';

const refreshIntervalMs = 3_000;
const table = byId<HTMLTableElement>('locks');
const note = byId('locks-note');
const nextButton = byId('locks-next');
let prefix = '';
/** The results of any other list are discarded. */
let list: LockList | undefined;
let isLocal = false;
let screen = 0;
let isLoading = false;
let loading = Promise.resolve();
let refreshAtMs = 0;

/** Call at every poll. During an outage, the table shows the member's own copy. */
export function refreshLocks(isOutage: boolean): void {
  const hasChanged = isOutage !== isLocal;
  isLocal = isOutage;
  if (hasChanged || (!isLoading && screen <= 1 && performance.now() >= refreshAtMs)) showFirstScreen();
}

/** Call when the user changes, because the next one may have other permissions. */
export function clearLocks(): void {
  [list, screen, isLoading, refreshAtMs, prefix] = [undefined, 0, false, 0, ''];
  render([], '', false);
}

function showFirstScreen(): void {
  [list, screen] = [new LockList(prefix, isLocal), 0];
  loading = showNextScreen(list);
}

async function showNextScreen(current: LockList): Promise<void> {
  isLoading = true;
  screen++;
  const [result] = await Promise.allSettled([current.next()]);
  if (current !== list) return;
  isLoading = false;
  refreshAtMs = performance.now() + refreshIntervalMs;
  if (result.status === 'fulfilled') {
    render(result.value, describeScreen(result.value.length, current.hasMore), current.hasMore);
    markStale('lock-list', isLocal);
  } else if (result.reason instanceof ApiError && result.reason.isUnavailable) {
    // The last known holders are more useful than an empty table.
    markStale('lock-list', true);
    setText(note, formatError(result.reason));
    [nextButton.hidden, screen] = [true, 0];
  } else {
    const isDenied = result.reason instanceof ApiError && result.reason.status === 403;
    render([], isDenied ? 'Enter a prefix whose keys you may read.' : formatError(result.reason), false);
    screen = 0;
  }
}

function describeScreen(count: number, hasMore: boolean): string {
  if (count === 0 && hasMore) return `Page ${screen}: none among these keys. Continue, or enter a prefix.`;
  if (screen > 1) return `Page ${screen}, not refreshed`;
  if (isLocal) return 'The last known state. Holders may have given up.';
  if (hasMore) return 'Page 1';
  return count === 0 ? 'None in use' : `${count} in use. Select one to explain it.`;
}

function render(locks: readonly LockInfo[], text: string, hasMore: boolean): void {
  const rows = locks.flatMap((lock) => shownRows(lock).map((cells): LockRow => ({ lock: lock.name, cells })));
  showRows(table, rows);
  nextButton.hidden = !hasMore;
  setText(note, text);
}

function shownRows(lock: LockInfo): readonly (readonly string[])[] {
  const rows = lockRows(lock, formatTtl);
  const [name = '', kind = '', , , waiters = ''] = rows[0] ?? [];
  const more = rows.length - holdersShownMax;
  if (more <= 0) return rows;
  return [...rows.slice(0, holdersShownMax), [name, kind, '-', '-', waiters, `and ${formatCount(more)} more holders`]];
}

byId('locks-form').addEventListener('submit', (event) => {
  event.preventDefault();
  prefix = byId<HTMLInputElement>('locks-prefix').value;
  showFirstScreen();
});
nextButton.addEventListener('click', async () => {
  await loading;
  if (list?.hasMore && !isLoading) loading = showNextScreen(list);
});
