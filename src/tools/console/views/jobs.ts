/** Shows the table of `leasectl jobs`. */
import { type JobInfo, jobKeyPrefix, jobLockName, jobRow, listJobs } from '../../../client/listing/jobs.ts';
import { ApiError } from '../api.ts';
import { byId, setText } from '../dom.ts';
import { formatDelay, formatError } from '../format.ts';
import { parseKeyValue, prefixEnd, readRange } from '../keys.ts';
import { markStale } from './availability.ts';
import { showRows } from './table.ts';

const refreshIntervalMs = 3_000;
const keysMax = 200;
const table = byId<HTMLTableElement>('jobs');
const note = byId('jobs-note');
let namespace = '';
let isLocal = false;
/** The result of any other request is discarded. */
let request: object | undefined;
let refreshAtMs = 0;

/** Call at every poll. During an outage, the table shows the member's own copy. */
export function refreshJobs(isOutage: boolean): void {
  const hasChanged = isOutage !== isLocal;
  isLocal = isOutage;
  if (hasChanged || (request === undefined && performance.now() >= refreshAtMs)) void load();
}

/** Call when the user changes, because the next one may have other permissions. */
export function clearJobs(): void {
  [request, refreshAtMs, namespace] = [undefined, 0, ''];
  render([], '');
}

async function load(): Promise<void> {
  const prefix = new TextEncoder().encode(namespace + jobKeyPrefix);
  const current = readRange(prefix, prefixEnd(prefix), 0n, { limit: keysMax, serializable: isLocal });
  request = current;
  const [result] = await Promise.allSettled([current]);
  if (current !== request) return;
  [request, refreshAtMs] = [undefined, performance.now() + refreshIntervalMs];
  if (result.status === 'rejected') {
    if (result.reason instanceof ApiError && result.reason.isUnavailable) {
      markStale('job-list', true);
      return setText(note, formatError(result.reason));
    }
    const isDenied = result.reason instanceof ApiError && result.reason.status === 403;
    return render([], isDenied ? 'Enter a namespace whose keys you may read.' : formatError(result.reason));
  }
  markStale('job-list', isLocal);
  const { kvs = [], more } = result.value;
  const jobs = listJobs(kvs.map(parseKeyValue), namespace);
  const count = jobs.length === 0 ? 'None' : 'The last run of each, in UTC';
  render(jobs, more === true ? `The first ${jobs.length}; "leasectl jobs" lists all` : count);
}

function render(jobs: readonly JobInfo[], text: string): void {
  showRows(
    table,
    jobs.map((job) => ({ lock: namespace + jobLockName(job.name), cells: jobRow(job, formatDelay) })),
  );
  setText(note, text);
}

byId('jobs-form').addEventListener('submit', (event) => {
  event.preventDefault();
  namespace = byId<HTMLInputElement>('jobs-namespace').value;
  void load();
});
