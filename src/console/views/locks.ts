/**
 * Shows the table of `leasectl locks`. Its first screen is refreshed periodically. Later screens show the state at that
 * refresh.
 */
import { lockRows } from '../../listing/format.ts';
import type { LockInfo } from '../../listing/read.ts';
import { ApiError } from '../api.ts';
import { byId, setText } from '../dom.ts';
import { formatCount, formatDuration, formatError } from '../format.ts';
import { holdersShownMax, LockList } from '../locks.ts';
import { showRows } from './table.ts';

const refreshIntervalMs = 3_000;
const table = byId<HTMLTableElement>('locks');
const note = byId('locks-note');
const nextButton = byId('locks-next');
let prefix = '';
/** The results of any other list are discarded. */
let list: LockList | undefined;
let screen = 0;
let isLoading = false;
let loading = Promise.resolve();
let refreshAtMs = 0;

/** Call at every poll. */
export function refreshLocks(): void {
  if (!isLoading && screen <= 1 && performance.now() >= refreshAtMs) showFirstScreen();
}

/** Call when the user changes, because the next one may have other permissions. */
export function clearLocks(): void {
  [list, screen, isLoading, refreshAtMs, prefix] = [undefined, 0, false, 0, ''];
  render([], '', false);
}

function showFirstScreen(): void {
  [list, screen] = [new LockList(prefix), 0];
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
  } else {
    const isDenied = result.reason instanceof ApiError && result.reason.status === 403;
    render([], isDenied ? 'Enter a prefix whose keys you may read.' : formatError(result.reason), false);
    screen = 0;
  }
}

function describeScreen(count: number, hasMore: boolean): string {
  if (count === 0 && hasMore) return `Page ${screen}: none among these keys. Continue, or enter a prefix.`;
  if (screen > 1) return `Page ${screen}, not refreshed`;
  return hasMore ? 'Page 1' : `${count === 0 ? 'None' : count} in use`;
}

function render(locks: readonly LockInfo[], text: string, hasMore: boolean): void {
  showRows(table, locks.flatMap(shownRows));
  nextButton.hidden = !hasMore;
  setText(note, text);
}

function shownRows(lock: LockInfo): readonly (readonly string[])[] {
  const rows = lockRows(lock, (ms) => formatDuration(ms).replace('.0', ''));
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
