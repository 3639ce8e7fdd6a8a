/**
 * Compiles and runs the lease model checker. Lists the bounds within which the invariants hold and, for each guard, the
 * smallest bounds that show a violation without it. `lease.test.ts` runs the short searches, and `npm run model` runs
 * all.
 */
import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const source: string = fileURLToPath(new URL('lease.cpp', import.meta.url));

/** The arguments of one search and its expected outcome: `holds`, or the first invariant violated. */
export interface Run {
  readonly args: string;
  readonly expected: 'holds' | 'L1' | 'L2' | 'L3' | 'L4' | 'L8' | 'L12' | 'R4';
  /** Set if the search takes only seconds and is part of the test suite. */
  readonly short?: true;
}

/** The result of a search. `output` includes the trace that leads to a violation. */
export interface SearchResult {
  readonly outcome: string;
  readonly states: number;
  readonly transitions: number;
  readonly depth: number;
  readonly seconds: number;
  readonly output: string;
}

/** The C++ compiler on the PATH, if there is one. */
export function findCompiler(): string | undefined {
  return ['g++', 'clang++'].find((name) => spawnSync(name, ['--version']).status === 0);
}

/** Compiles the model into `folder` and returns the program's path. */
export function compile(compiler: string, folder: string): string {
  const program = join(folder, 'lease');
  const { status, stderr } = spawnSync(compiler, ['-O1', '-std=c++23', '-Wall', '-o', program, source], {
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`${compiler} failed to compile ${source}:\n${stderr}`);
  return program;
}

/** Runs one search to its end. */
export function search(program: string, args: string): Promise<SearchResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args.split(' ').filter(Boolean), { stdio: ['ignore', 'pipe', 'pipe'] });
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
    child.stderr.on('data', (chunk: Buffer) => (output += chunk.toString()));
    child.on('error', reject);
    child.on('close', (code, signal) => {
      const line = /^(\w+) (\S+) states=(\d+) transitions=(\d+) depth=(\d+) seconds=([\d.]+)$/m.exec(output);
      if (line === null) return reject(new Error(`the search ended with ${code ?? signal} and no verdict: ${output}`));
      const [states, transitions, depth, seconds] = line.slice(3).map(Number) as [number, number, number, number];
      const outcome = line[1] === 'violated' ? `${line[2]}` : `${line[1]}`;
      resolve({ outcome, states, transitions, depth, seconds, output });
    });
  });
}

const underLoad = 'load=1 slowest=1 raiseOnArrival=1 transfers=0';
const throughFollowers = 'followerCommits=1 forwards=1 slowest=1';
const fullTtls = 'checkpoints=0 clears=0 transfers=0';

/**
 * Checkpoint countdowns and TTL transfers are enabled unless an argument disables them. Clocks are exact with
 * `slowest=1`.
 */
export const bounds: readonly Run[] = [
  { args: 'log=3 checkpoints=0 clears=0', expected: 'holds', short: true },
  { args: 'log=3 slowest=2 units=2 fastest=3 checkpoints=0 clears=0', expected: 'holds', short: true },
  { args: 'log=3 slowest=1 empties=1 transfers=2 checkpoints=0 clears=0', expected: 'holds' },
  { args: 'log=3', expected: 'holds' },
  { args: 'log=4 slowest=1', expected: 'holds' },
  { args: 'log=3 slowest=2 units=2 fastest=3 transfers=0', expected: 'holds' },
  { args: 'log=4 slowest=1 revokes=1 grants=1 clears=0 transfers=0', expected: 'holds' },
  { args: 'log=3 slowest=1 lag=1 transfers=0', expected: 'holds' },
  { args: 'log=3 slowest=1 empties=1 renewals=2 checkpoints=0 clears=0', expected: 'holds' },
  { args: 'log=3 slowest=1 lateResponses=1 checkpoints=0 clears=0', expected: 'holds' },
  { args: 'log=4 transfers=0', expected: 'holds' },
  { args: 'log=4 slowest=1 revokes=1 grants=1 checkpoints=0 clears=0', expected: 'holds' },
  {
    args: 'log=3 terms=2 slowest=1 puts=1 grants=1 checkpoints=0 clears=0 transfers=0',
    expected: 'holds',
    short: true,
  },
  { args: 'log=4 slowest=1 puts=1 grants=1 checkpoints=0 clears=0', expected: 'holds' },
  { args: 'log=4 slowest=1 puts=1 grants=1 clears=0 transfers=0', expected: 'holds' },
  { args: 'log=4 terms=2 slowest=1 puts=1 grants=1 transfers=0', expected: 'holds' },
  {
    args: 'log=3 slowest=1 puts=1 grants=1 lag=1 lateResponses=1 checkpoints=0 clears=0 transfers=0',
    expected: 'holds',
  },
  { args: 'log=3 terms=2 slowest=1 transfers=0', expected: 'holds', short: true },
  { args: 'log=3 terms=2 slowest=1 empties=1 lag=1 transfers=0', expected: 'holds' },
  { args: 'log=5 terms=2 slowest=1 checkpoints=2 clears=2 expires=0 transfers=0', expected: 'holds' },
  { args: 'log=4 terms=2 slowest=1 revokes=1 grants=1 transfers=0', expected: 'holds' },
  { args: 'log=4 countdowns=0 transfers=0', expected: 'holds' },
  { args: 'members=4 changes=1 log=3 slowest=1 transfers=0 checkpoints=0 clears=0', expected: 'holds' },
  { args: 'members=4 voters=4 changes=1 log=3 slowest=1 transfers=0 checkpoints=0 clears=0', expected: 'holds' },
  { args: 'members=4 changes=2 log=4 terms=2 slowest=1 transfers=0 checkpoints=0 clears=0', expected: 'holds' },
  { args: 'members=4 changes=1 log=3 ttl=1 slowest=1 checkpoints=0 clears=0', expected: 'holds' },
  {
    args: 'members=4 changes=1 log=2 terms=2 slowest=1 transfers=0 checkpoints=0 clears=0',
    expected: 'holds',
    short: true,
  },
  { args: `${underLoad} log=3 terms=1 empties=2`, expected: 'holds', short: true },
  { args: `${underLoad} log=4 terms=1 empties=2`, expected: 'holds' },
  { args: `${underLoad} log=4 terms=2 empties=1`, expected: 'holds' },
  { args: `${underLoad} log=3 terms=1 empties=1 puts=1 grants=1`, expected: 'holds' },
  { args: `${throughFollowers} ${fullTtls} log=2 terms=2 puts=1 grants=1`, expected: 'holds', short: true },
  { args: `${throughFollowers} ${fullTtls} log=3 puts=1 grants=1`, expected: 'holds' },
  { args: `${throughFollowers} ${fullTtls} log=3 terms=2 revokes=1 grants=1`, expected: 'holds' },
  { args: `${throughFollowers} log=3 transfers=0`, expected: 'holds' },
  { args: `${throughFollowers} log=4 terms=2 transfers=0`, expected: 'holds' },
  { args: `${throughFollowers} log=3 terms=2 empties=1 checkpoints=0 clears=0`, expected: 'holds' },
  { args: `${throughFollowers} ${fullTtls} members=4 changes=1 log=3 terms=2 ttl=1`, expected: 'holds' },
  { args: `${throughFollowers} ${fullTtls} members=4 voters=4 changes=1 log=3 terms=2 ttl=1`, expected: 'holds' },
  { args: `forwards=1 slowest=1 ${fullTtls} members=4 changes=2 log=4 terms=2 ttl=1`, expected: 'holds' },
  { args: 'forwards=1 log=3 slowest=2 units=2 fastest=3 terms=2', expected: 'holds' },
];

/** Each run removes one guard. The last three guards are redundant, so the invariants still hold. */
export const guards: readonly Run[] = [
  {
    args: 'without=learnerRounds members=4 log=2 terms=2 slowest=1 transfers=0 checkpoints=0 clears=0 only=L1',
    expected: 'L1',
    short: true,
  },
  {
    args: 'without=newestVoters members=4 changes=2 log=4 terms=2 ttl=1 slowest=1 transfers=0 checkpoints=0 clears=0 only=L1',
    expected: 'L1',
  },
  { args: 'without=oneChange members=4 changes=2 log=3 slowest=1', expected: 'R4', short: true },
  { args: 'without=ownFirst members=4 voters=4 changes=2 log=3 slowest=1', expected: 'R4', short: true },
  { args: 'without=learnerCommits members=4 log=3 slowest=1', expected: 'R4', short: true },
  { args: 'without=directory log=3 slowest=1', expected: 'R4', short: true },
  { args: 'without=countdownCleared log=4 slowest=1 transfers=0 only=L1', expected: 'L1' },
  { args: 'without=countdownStart log=3 slowest=1 transfers=0 only=L1', expected: 'L1', short: true },
  { args: 'without=pause log=3 slowest=1 checkpoints=0 clears=0 only=L1', expected: 'L1', short: true },
  { args: 'without=pauseCommitted log=3 slowest=1 empties=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=lastEntry log=3 slowest=1 checkpoints=0 clears=0 only=L1', expected: 'L1', short: true },
  { args: 'without=lastTerm log=4 slowest=1 empties=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=transferStamp log=4 slowest=1 revokes=1 grants=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=round log=3 slowest=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=freshRound log=3 slowest=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=ownEntry log=3 slowest=1 lag=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=pendingExpire log=3 slowest=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=pendingCheckpoint log=3 slowest=1 transfers=0 only=L1', expected: 'L1' },
  { args: 'without=pendingRevoke log=3 slowest=1 revokes=1 checkpoints=0 clears=0', expected: 'L2' },
  {
    args: 'without=readIndex log=3 slowest=1 puts=1 grants=1 checkpoints=0 clears=0 transfers=0',
    expected: 'L2',
    short: true,
  },
  {
    args: 'without=stamp log=3 slowest=1 puts=1 grants=1 checkpoints=0 clears=0 transfers=0 only=L8',
    expected: 'L8',
    short: true,
  },
  { args: 'without=grantIndex log=2 terms=1 slowest=1 revokes=1 grants=1 transfers=0', expected: 'L2', short: true },
  { args: 'without=clearCommitted log=3 terms=2 slowest=1 transfers=0 only=L1', expected: 'L1', short: true },
  { args: 'without=clearStamp log=5 terms=2 slowest=1 checkpoints=2 clears=2 expires=0 transfers=0', expected: 'L3' },
  { args: 'without=activeCheckpoint log=3 slowest=1 transfers=0 only=L1', expected: 'L1' },
  { args: 'without=recheck log=5 slowest=1 checkpoints=2 transfers=0 only=L1', expected: 'L1' },
  { args: 'without=leadership log=3 slowest=1 lag=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=oneStep log=3 slowest=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  {
    args: 'without=laterDeadline log=3 slowest=1 renewals=2 transfers=0 checkpoints=0 clears=0 only=L1',
    expected: 'L1',
  },
  { args: 'without=demotion log=3 slowest=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=stamp log=4 slowest=1 revokes=1 grants=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=decision log=3 slowest=1 outbox=1 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: 'without=margin log=3 ttl=3 slowest=2 units=2 fastest=3 checkpoints=0 clears=0 only=L1', expected: 'L1' },
  { args: `without=clockRuns ${underLoad} log=4 terms=1 empties=2`, expected: 'L4', short: true },
  { args: `without=expiryFirst ${underLoad} log=4 terms=1 empties=2`, expected: 'L4', short: true },
  { args: `without=expiryOverlaps ${underLoad} log=4 terms=1 empties=2`, expected: 'L4', short: true },
  { args: `without=waitingRenewal ${underLoad} log=4 terms=1 empties=2`, expected: 'L12', short: true },
  { args: `without=ttlFromResponse ${underLoad} log=4 terms=1 empties=2`, expected: 'L12', short: true },
  { args: `without=announcedIndex ${throughFollowers} ${fullTtls} log=2 terms=1 puts=1`, expected: 'L2', short: true },
  {
    args: `without=announceQuorum ${throughFollowers} ${fullTtls} members=4 log=2 terms=2`,
    expected: 'R4',
    short: true,
  },
  {
    args: `without=announcedTerm ${throughFollowers} ${fullTtls} log=2 terms=2 empties=2`,
    expected: 'R4',
    short: true,
  },
  { args: `without=forwardTerm ${throughFollowers} ${fullTtls} log=2 terms=2 only=L1`, expected: 'L1', short: true },
  {
    args: `without=forwardQuorum forwards=1 slowest=1 ${fullTtls} members=4 log=2 terms=2 only=L1`,
    expected: 'L1',
    short: true,
  },
  { args: 'without=countdownAtApply log=4 slowest=1 transfers=0', expected: 'holds' },
  { args: 'without=transferRaised log=3 slowest=1 raiseOnArrival=1 checkpoints=0 clears=0', expected: 'holds' },
  {
    args: 'without=votersAtEnd members=4 changes=1 log=3 ttl=1 slowest=1 transfers=0 checkpoints=0 clears=0',
    expected: 'holds',
  },
];
