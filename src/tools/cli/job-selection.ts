/** Finds the job that a command of `leasectl job` names, or all that have its `--prefix`, and acts on them. */
import { hostname } from 'node:os';
import { LeaseError } from '../../client/errors.ts';
import { escapeControls } from '../../client/listing/escape.ts';
import { formatIdentity } from '../../client/listing/identity.ts';
import type { JobInfo } from '../../client/listing/job-status.ts';
import { JobControl } from '../../client/once/control.ts';
import { toBytes } from '../../client/values.ts';
import { readJobs, readJobsShownAs } from './commands/jobs.ts';
import { type Context, requireOneArgument, suggestCommand } from './context.ts';
import { badArgs, generalError } from './exit.ts';
import { valueFlag } from './flags.ts';

export interface FoundJob {
  readonly control: JobControl;
  /** The name for messages: as it was given, or as the list shows it. */
  readonly quoted: string;
  /** Its keys when it was found. */
  readonly info: JobInfo;
}

export const namespaceFlag = valueFlag('namespace', '', 'The namespace of the job');
export const prefixFlag = valueFlag('prefix', '', 'Instead of a name: act on all jobs that "jobs PREFIX" lists');

/** How many jobs a command acts on at once. */
const concurrentJobsMax = 64;

/**
 * Finds the job that the argument names: in the caller's namespace or, failing that, as a name that includes its
 * namespace. Names are compared as `leasectl jobs` prints them, with control characters escaped. With `isListed`, a
 * job that was removed is not found.
 */
export async function findJob(context: Context, command: string, { isListed = false } = {}): Promise<FoundJob> {
  const name = requireOneArgument(context, `${command} needs the name of a job, as in: leasectl ${command} nightly`);
  const all = (await readJobsShownAs(context, name)).filter(({ isRemoved }) => !isListed || !isRemoved);
  const shownAs = (text: string): readonly JobInfo[] =>
    all.filter((each) => escapeControls(each.namespace + each.name) === escapeControls(text));
  const inNamespace = shownAs(context.values.text('namespace') + name);
  const matches = inNamespace.length > 0 ? inNamespace : shownAs(name);
  // "a/" with "b/c" and "a/b/" with "c" are shown alike. Then --namespace selects one.
  const ofExactNamespace = matches.filter(({ namespace }) => namespace === context.values.text('namespace'));
  const [job, other] = context.values.isGiven('namespace') && ofExactNamespace.length > 0 ? ofExactNamespace : matches;
  if (job === undefined) {
    throw generalError(
      `no job named ${quote(name)} ${isListed ? 'is listed' : 'has a schedule or a run'}; ${hint(context)}`,
    );
  }
  if (other !== undefined) {
    throw badArgs(`several namespaces have a job that is shown as ${quote(name)}; give --namespace`);
  }
  return await toFoundJob(context, job, name);
}

/** Like `findJob`, but with `--prefix` it finds the jobs that `leasectl jobs PREFIX` lists. */
export async function findJobs(context: Context, command: string): Promise<readonly FoundJob[]> {
  const { values, args } = context;
  if (!values.isGiven('prefix')) return [await findJob(context, command)];
  if (args.length > 0) throw badArgs(`give either a name or a prefix, as in: leasectl ${command} --prefix tenant/`);
  const prefix = values.text('prefix');
  const { found } = await readJobs(context, prefix, false);
  if (found.length === 0) throw generalError(`no job has a name that begins with ${quote(prefix)}; ${hint(context)}`);
  // A team sees its names without its namespace.
  const hiddenLength = values.isGiven('namespace') ? 0 : values.text('namespace').length;
  return await Promise.all(
    found.map((job) => toFoundJob(context, job, (job.namespace + job.name).slice(hiddenLength))),
  );
}

/**
 * Calls `act` for all items, several at a time, and returns the results in their order. A refusal for one job must not
 * leave the others undone, so `act` handles those. Any other error, such as an outage, starts no further item.
 */
export async function forEachConcurrently<T, R>(items: readonly T[], act: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  const remaining = items.entries();
  let hasFailed = false;
  const work = async (): Promise<void> => {
    for (const [index, item] of remaining) {
      if (hasFailed) return;
      results[index] = await act(item).catch((error: unknown) => {
        hasFailed = true;
        throw error;
      });
    }
  };
  const outcomes = await Promise.allSettled(Array.from({ length: concurrentJobsMax }, work));
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  return results;
}

/** Whether the error concerns only the one job, so that a command for many jobs goes on with the others. */
export function isRefusal(error: unknown): error is LeaseError {
  return error instanceof LeaseError && !error.retryable && !['cancelled', 'closed'].includes(error.code);
}

/** The library's advice names its options (client/once/control.ts). This names the flags instead. */
export function withFlagNames({ message }: LeaseError): string {
  return escapeControls(message.replace(/for: Infinity$/, '--for=forever').replace(/use force$/, 'add --force'));
}

async function toFoundJob(context: Context, info: JobInfo, shownName: string): Promise<FoundJob> {
  const clientContext = { ...(await context.client()).clientContext, namespace: toBytes(info.namespace) };
  const control = new JobControl(clientContext, info.name, formatIdentity({ host: hostname(), pid: process.pid }));
  return { control, quoted: quote(shownName), info };
}

function hint(context: Context): string {
  const namespace = escapeControls(context.values.text('namespace'));
  const lacksSlash = context.values.isGiven('namespace') && /[^/]$/.test(namespace);
  return lacksSlash
    ? `did you mean --namespace=${namespace}/?`
    : `see ${escapeControls(suggestCommand(context, 'jobs'))}`;
}

function quote(name: string): string {
  return escapeControls(JSON.stringify(name));
}
