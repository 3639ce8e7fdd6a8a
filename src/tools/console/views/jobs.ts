/** Shows the table of `leasectl jobs`. */
import { JobScan } from '../../../client/listing/job-scan.ts';
import { type JobInfo, jobRow, jobStatus } from '../../../client/listing/job-status.ts';
import { jobLockName } from '../../../client/listing/jobs.ts';
import { ApiError } from '../api.ts';
import { byId, setText } from '../dom.ts';
import { formatDelay, formatError } from '../format.ts';
import { jobSource } from '../jobs.ts';
import { markStale } from './availability.ts';
import { showRows } from './table.ts';

const refreshIntervalMs = 3_000;
const keysMax = 1_000;
/** Finding the namespaces reads the names of up to this many keys, and may take this part of the time. */
const namesMax = 50_000;
const searchTimeFraction = 0.02;
const table = byId<HTMLTableElement>('jobs');
const note = byId('jobs-note');
let namespace = '';
let searched: Search | undefined;
let isLocal = false;
/** The result of any other request is discarded. */
let request: object | undefined;
let refreshAtMs = 0;

interface Search {
  readonly namespaces: readonly string[];
  readonly isComplete: boolean;
  readonly repeatAtMs: number;
}

/** Call at every poll. During an outage, the table shows the member's own copy. */
export function refreshJobs(isOutage: boolean): void {
  const hasChanged = isOutage !== isLocal;
  isLocal = isOutage;
  if (hasChanged || (request === undefined && performance.now() >= refreshAtMs)) void load();
}

/** Call when the user changes, because the next one may have other permissions. */
export function clearJobs(): void {
  [request, refreshAtMs, namespace, searched] = [undefined, 0, '', undefined];
  render([], 0, '');
}

async function read(scan: JobScan): Promise<{ readonly jobs: readonly JobInfo[]; readonly search?: Search }> {
  if (namespace !== '') return { jobs: await scan.readJobs([namespace], '', keysMax) };
  let search = searched;
  const startMs = performance.now();
  if (search === undefined || startMs >= search.repeatAtMs) {
    const namespaces = await scan.findNamespaces(namesMax);
    const repeatAtMs = startMs + (performance.now() - startMs) / searchTimeFraction;
    search = { namespaces, isComplete: scan.isComplete, repeatAtMs };
  }
  return { jobs: await scan.readJobs(search.namespaces, '', keysMax), search };
}

async function load(): Promise<void> {
  const scan = new JobScan(jobSource(isLocal));
  const current = read(scan);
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
    return render([], 0, isDenied ? 'Enter a namespace whose keys you may read.' : formatError(result.reason));
  }
  markStale('job-list', isLocal);
  const { jobs, search } = result.value;
  searched = search;
  const troubled = jobs.filter((job) => jobStatus(job, scan.nowMs) !== 'ok');
  const summary =
    jobs.length === 0 ? 'None' : `${troubled.length} of ${jobs.length} overdue, missed or failed; times in UTC`;
  const isComplete = scan.isComplete && search?.isComplete !== false;
  const rest = isComplete ? '' : '. There may be more: enter a namespace, or run "leasectl jobs"';
  render([...new Set([...troubled, ...jobs])], scan.nowMs, summary + rest);
}

function render(jobs: readonly JobInfo[], nowMs: number, text: string): void {
  showRows(
    table,
    jobs.map((job) => ({
      lock: job.namespace + jobLockName(job.name),
      cells: jobRow(job, nowMs, formatDelay).map(splitTime),
    })),
  );
  setText(note, text);
}

/** Lets a time wrap after its date. The first cell is the job's name. */
function splitTime(cell: string, column: number): string {
  return column === 0 ? cell : cell.replace(/^(\d{4}-\d\d-\d\d)T([\d:]{8})Z/, '$1 $2');
}

byId('jobs-form').addEventListener('submit', (event) => {
  event.preventDefault();
  [namespace, searched] = [byId<HTMLInputElement>('jobs-namespace').value, undefined];
  void load();
});
