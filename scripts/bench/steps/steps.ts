/** `npm run bench -- steps`: how long large requests hold the members. */
import { loadavg } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import type { ProcessCluster } from '../../../cluster/cluster.ts';
import type { MemberProcess } from '../../../cluster/member-process.ts';
import { mustAsk } from '../load/ask.ts';
import { Connection } from '../load/connection.ts';
import { paths, requests, termOf } from '../load/messages.ts';
import { onMetered, type TurnMeter } from '../meter/metered.ts';
import { clockMs, longest } from '../meter/turns.ts';
import { anonymousMib } from '../process-stats.ts';
import { machineLine, progress } from '../row.ts';
import type { StepsOptions } from './arguments.ts';
import { smallCalls } from './beside.ts';
import { type Job, jobs } from './jobs.ts';
import { Stage, valueBytes } from './stage.ts';
import { headOf, holds, type Noticed, simpleOf } from './write.ts';

/** A member with all keys, and as many deletions. */
const quotaBytesPerKey = 2 * valueBytes;
const quotaBytesMin = 2 ** 29;
/** Followers apply after the answer. */
const afterMs = 700;
const lookMs = 100;
const mebibyte = 2 ** 20;

/** Prints the rows; returns whether no request harms anybody. */
export async function steps(options: StepsOptions): Promise<boolean> {
  const quotaBytes = quotaBytesMin + quotaBytesPerKey * options.keys;
  const settings = { members: 3, tls: true, flags: [`--quota-backend-bytes=${quotaBytes}`], profile: options.profile };
  return onMetered(settings, async (cluster, meter) => {
    const stage = new Stage(cluster, options.keys, options.callers);
    if (options.write === 'simple') process.stdout.write(headOf());
    let ok = true;
    for (const job of jobs.filter(({ name }) => options.jobs.includes(name))) {
      await stage.prepare(job);
      progress(job.title);
      const row = await noticed(job, stage, cluster, meter);
      if (options.write === 'json') process.stdout.write(`${JSON.stringify({ ...row, load1min: loadavg()[0] })}\n`);
      else process.stdout.write(simpleOf(row));
      ok = holds(row, options.stepMsMax) && ok;
    }
    if (options.write === 'simple') process.stdout.write(machineLine());
    return ok;
  });
}

async function noticed(job: Job, stage: Stage, cluster: ProcessCluster, meter: TurnMeter): Promise<Noticed> {
  const members = [stage.leader, ...cluster.members.filter((member) => member !== stage.leader)];
  const before = await terms(members, stage.token);
  const residentBefore = members.map(({ pid }) => anonymousMib(pid));
  const peaks = members.map(({ pid }) => anonymousMib(pid));
  const looks = setInterval(() => {
    for (const [at, { pid }] of members.entries()) peaks[at] = Math.max(peaks[at] as number, anonymousMib(pid));
  }, lookMs);
  const endNotes = meter.begin(members);
  const endSmallCalls = await smallCalls(cluster.endpoints, stage.token);
  const fromMs = clockMs();
  const problem = await job.run(stage).then(
    () => '',
    (error: unknown) => (error instanceof Error ? error.message : String(error)),
  );
  const seconds = (clockMs() - fromMs) / 1_000;
  const small = await endSmallCalls();
  const after = await terms(members, stage.token);
  await pause(afterMs);
  clearInterval(looks);
  const turns = await endNotes(fromMs);
  const worst = turns.map(longest);
  return {
    name: job.name,
    title: job.title,
    seconds,
    problem,
    stepMs: worst.map((turn) => turn?.stepMs ?? 0),
    heldMs: job.isCrowd && Math.max(0, ...turns.flat().map((turn) => turn.untilMs - Math.max(turn.fromMs, fromMs))),
    garbageMs: Math.max(0, ...turns.flat().map(({ garbageMs }) => garbageMs)),
    putMsMedian: small.putMsMedian,
    getMsMedian: small.getMsMedian,
    smallMsLongest: small.longestMs,
    smallErrors: small.errors,
    smallError: small.firstError,
    elections: Math.max(...after.map((term, at) => term - (before[at] as number))),
    residentMb: (Math.max(...peaks) * mebibyte) / 1e6,
    grownMb: Math.max(...peaks.map((peak, at) => (peak - (residentBefore[at] as number)) * mebibyte)) / 1e6,
    functions: await meter.functionsOf(members, worst),
  };
}

/** Waits for members that are held. Does not ask for their metrics, as that page is a long step by itself. */
function terms(members: readonly MemberProcess[], token: string | undefined): Promise<number[]> {
  return Promise.all(
    members.map(async ({ endpoint }) => {
      const connection = new Connection(endpoint, { token });
      try {
        await connection.ready;
        return termOf(await mustAsk(connection, paths.status, requests.status()));
      } finally {
        connection.close();
      }
    }),
  );
}
