/** Shows the table of `leasectl jobs`. */
import { jobRow, needsAttention } from '../../../client/listing/job-status.ts';
import { jobLockName } from '../../../client/listing/jobs.ts';
import { formatDelay } from '../format.ts';
import { type FoundJob, findJobs } from '../jobs.ts';
import { Listing } from './listing.ts';
import type { TableRow } from './table.ts';

export const jobListing = new Listing<FoundJob>({
  sectionId: 'job-list',
  tableId: 'jobs',
  find: findJobs,
  needsAttention: ({ status }) => needsAttention(status),
  attentionText: 'overdue, missed or failed. Times are in UTC',
  readRows: (jobs) => Promise.resolve(jobs.map(toRow)),
});

function toRow({ name, job, status, nowMs }: FoundJob): TableRow {
  const cells = jobRow(job, nowMs, formatDelay).slice(1).map(splitTime);
  return { lock: job.namespace + jobLockName(job.name), name, cells, isTroubled: needsAttention(status) };
}

/** Lets a time wrap after its date. */
function splitTime(cell: string): string {
  return cell.replace(/^(\d{4}-\d\d-\d\d)T([\d:]{8})Z/, '$1 $2');
}
