/** `npm run bench -- steps`: how long large requests hold the members. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { ProcessCluster } from '../../../cluster/cluster.ts';
import type { MemberProcess } from '../../../cluster/member-process.ts';
import { mustAsk } from '../load/ask.ts';
import { Connection } from '../load/connection.ts';
import { paths, requests, termOf } from '../load/messages.ts';
import { anonymousMib } from '../process-stats.ts';
import { machineLine, progress } from '../row.ts';
import type { StepsOptions } from './arguments.ts';
import { smallCalls } from './beside.ts';
import { type Job, jobs } from './jobs.ts';
import { hottest } from './profile.ts';
import { Stage, valueBytes } from './stage.ts';
import { clockMs, longest, type Turn, turnsOf } from './turns.ts';
import { headOf, holds, type Noticed, simpleOf } from './write.ts';

const meter = new URL('turn-meter.mjs', import.meta.url).href;
const meteredMember = fileURLToPath(new URL('metered-member.mjs', import.meta.url));
/** A member with all keys, and as many deletions. */
const quotaBytesPerKey = 2 * valueBytes;
const quotaBytesMin = 2 ** 29;
/** Members that are profiled load their modules one by one. */
const startMsMax = 60_000;
/** Followers apply after the answer. */
const afterMs = 700;
const lookMs = 100;
const notesLooksMax = 300;
const mebibyte = 2 ** 20;

/** Prints the rows; returns whether no request harms anybody. */
export async function steps(options: StepsOptions): Promise<boolean> {
  const quotaBytes = quotaBytesMin + quotaBytesPerKey * options.keys;
  const folder = mkdtempSync(join(tmpdir(), 'leasehold-steps-'));
  process.env['BENCH_TURNS'] = folder;
  // Node reads the meter with libuv's threads, before the member can set their number.
  process.env['UV_THREADPOOL_SIZE'] ||= '8';
  const cluster = await ProcessCluster.start({
    members: 3,
    proxied: false,
    tls: true,
    flags: [`--quota-backend-bytes=${quotaBytes}`],
    // A profile names the modules, whose functions are compiled in the step that first calls them.
    ...(options.profile
      ? { strange: { BENCH_PROFILE: '1', NODE_OPTIONS: `--import=${meter}` } }
      : { program: meteredMember }),
  });
  const stop = async (): Promise<void> => {
    await cluster.stop();
    rmSync(folder, { recursive: true, force: true });
  };
  const interrupted = (): void => void stop().then(() => process.exit(130));
  process.once('SIGINT', interrupted);
  try {
    await cluster.ready(startMsMax);
    const stage = new Stage(cluster, options.keys, options.callers);
    if (options.write === 'simple') process.stdout.write(headOf());
    let ok = true;
    for (const job of jobs.filter(({ name }) => options.jobs.includes(name))) {
      await stage.prepare(job);
      progress(job.title);
      const row = await noticed(job, stage, cluster, { folder, profile: options.profile });
      if (options.write === 'json') process.stdout.write(`${JSON.stringify({ ...row, load1min: loadavg()[0] })}\n`);
      else process.stdout.write(simpleOf(row));
      ok = holds(row, options.stepMsMax) && ok;
    }
    if (options.write === 'simple') process.stdout.write(machineLine());
    return ok;
  } finally {
    process.off('SIGINT', interrupted);
    await stop();
  }
}

interface Notes {
  readonly folder: string;
  readonly profile: boolean;
}

async function noticed(job: Job, stage: Stage, cluster: ProcessCluster, notes: Notes): Promise<Noticed> {
  const members = [stage.leader, ...cluster.members.filter((member) => member !== stage.leader)];
  const before = await terms(members, stage.token);
  const residentBefore = members.map(({ pid }) => anonymousMib(pid));
  const peaks = members.map(({ pid }) => anonymousMib(pid));
  const looks = setInterval(() => {
    for (const [at, { pid }] of members.entries()) peaks[at] = Math.max(peaks[at] as number, anonymousMib(pid));
  }, lookMs);
  for (const member of members) member.signal('SIGUSR2');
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
  for (const member of members) member.signal('SIGUSR2');
  const turns = (await notesOf(notes.folder, members, 'turns')).map((text) => turnsOf(text, fromMs));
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
    functions: notes.profile ? await functionsOf(notes.folder, members, worst) : [],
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

/** Names the functions of the longest step of all members. */
async function functionsOf(
  folder: string,
  members: readonly MemberProcess[],
  worst: readonly (Turn | undefined)[],
): Promise<readonly string[]> {
  const at = worst.indexOf(longest(worst.filter((turn) => turn !== undefined)));
  const profiles = await notesOf(folder, members, 'cpuprofile');
  const [profile, turn] = [profiles[at], worst[at]];
  return profile === undefined || turn === undefined ? [] : hottest(profile, turn);
}

/** Waits for the files that the members write, and removes them. */
async function notesOf(folder: string, members: readonly MemberProcess[], kind: string): Promise<readonly string[]> {
  const files = members.map(({ pid }) => `${folder}/${pid}.${kind}`);
  for (let looks = 0; !files.every(existsSync); looks++) {
    if (looks === notesLooksMax) throw new Error(`a member does not write its ${kind}`);
    await pause(lookMs);
  }
  const texts = files.map((file) => readFileSync(file, 'latin1'));
  for (const file of files) rmSync(file);
  return texts;
}
