/** The check of the applications' jobs. It reads their keys, so it works with etcd too. */
import { LeaseError } from '../../../client/errors.ts';
import { JobScan } from '../../../client/listing/job-scan.ts';
import { formatOccurrence, type JobInfo, jobStatus, needsAttention } from '../../../client/listing/job-status.ts';
import { type Context, suggestCommand } from '../context.ts';
import { openKeySource } from '../key-source.ts';
import type { Finding } from './checks.ts';

/** Keeps the command quick on a cluster with millions of keys. */
const keysMax = 200_000;
const jobsShown = 5;
const guide = 'docs/develop/jobs.md#seeing-what-ran';

/** There is no finding without jobs, or if the keys cannot be read: other checks report the cause of that. */
export async function jobFindings(context: Context): Promise<readonly Finding[]> {
  try {
    const scan = new JobScan(await openKeySource(context, false));
    const jobs = await scan.readJobs(await scan.findNamespaces(keysMax), '', keysMax);
    return jobs.length === 0 ? [] : [judge(context, jobs, scan)];
  } catch (error) {
    if (error instanceof LeaseError) return [];
    throw error;
  }
}

function judge(context: Context, jobs: readonly JobInfo[], { nowMs, isComplete }: JobScan): Finding {
  const problems = jobs.flatMap((job) => {
    const status = jobStatus(job, nowMs);
    const time = status === 'failed' ? ` for ${formatOccurrence(job.failed)}` : '';
    return needsAttention(status) ? [`${job.namespace}${job.name}: ${status}${time}`] : [];
  });
  const first = jobs.find((job) => needsAttention(jobStatus(job, nowMs)));
  const ok = first === undefined;
  const more = problems.length > jobsShown ? [`and ${problems.length - jobsShown} more`] : [];
  const says = ok ? 'none is overdue, missed or failed' : [...problems.slice(0, jobsShown), ...more].join('; ');
  return {
    check: 'jobs',
    ok,
    says: isComplete ? says : `${says} (among the first ${keysMax} keys)`,
    fix: ok
      ? ''
      : `${suggestCommand(context, 'job show', { name: first.namespace + first.name })} has the runs and their errors: ${guide}`,
  };
}
