/**
 * `npm run holders`: tests the client's locks, elections and leases under faults. A running process that considers itself a holder must be
 * one in the cluster's state. On failure, the last line is the command that replays the round.
 */
import { randomBytes } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { type FlagSpec, parseArgv } from '../src/base/argv.ts';
import { kinds } from '../test/client/faults/plan.ts';
import { runReal } from '../test/client/faults/real/rounds.ts';
import { Totals } from '../test/client/faults/results.ts';
import { runRounds } from './holders/simulated.ts';
import { parseCount, parseSeed } from './sim/numbers.ts';
import { currentCommit } from './sim/progress.ts';

const help = `Usage: npm run holders [-- flags]

Clients of leasehold/client compete for one lock, on virtual time, while their processes are paused, suspended, cut off, closed and killed,
their wall clocks jump, and members die. Checked at every step: a running process believes to hold only what the cluster gave to nobody
else; the first look after a pause says lost where it is; a store that checks tokens takes nothing stale; at the end the lock is
free for who wants it, and closed clients leave nothing behind. A semaphore never exceeds its limit, and no reader holds beside a
writer. docs/internals/testing.md has more.

  --rounds=N        so many rounds from a random seed, or from --seed   (default 200)
  --seed=0x…        this one; with --rounds: N from here
  --kind=KIND       only bare (leases and a key), lock, election,
                    semaphore or read-write                             (default: drawn)
  --real            real processes and time: a member, holders that compete for locks through a TCP proxy, and are stopped (SIGSTOP)
                    and cut off; a round is one fault                   (needs npm run build)
  --naive           holders without signal and tokens, to count what the others are spared; exit code 1 if nothing is seen
  --jobs=N          processes at once                                   (default 1; this machine has ${availableParallelism()} cores)
  -w json           one JSON object at the end
  --help

Exit code 1 if a promise was broken.
`;

const specs: readonly FlagSpec[] = [
  ...['rounds', 'seed', 'kind', 'jobs'].map((name) => ({ name, kind: 'value' as const })),
  { name: 'write-out', short: 'w', kind: 'value' },
  { name: 'real', kind: 'switch' },
  { name: 'naive', kind: 'switch' },
  { name: 'help', kind: 'switch' },
];

const parsed = parseArgv(process.argv.slice(2), specs);
if (parsed.type !== 'parsed')
  usageError(`--${parsed.flag} ${parsed.type === 'unknownFlag' ? 'is no flag' : 'needs a value'}`);
const { flags, args } = parsed;
if (flags.has('help')) {
  process.stdout.write(help);
  process.exit(0);
}
if (args.length > 0) usageError(`"${args[0]}" is no flag`);
const json = flags.get('write-out') === 'json';
const kind = flags.get('kind') ?? 'any';
if (!['any', ...kinds].includes(kind)) usageError(`--kind=${kind} is none of ${kinds.join(', ')}`);
process.exitCode = flags.has('real') ? await runWithProcesses() : await runSimulated();

async function runSimulated(): Promise<number> {
  const seedText = flags.get('seed');
  const first =
    seedText === undefined ? BigInt(`0x${randomBytes(6).toString('hex')}`) : parseSeed(seedText, usageError);
  const count = countFlag('rounds', seedText === undefined ? 200 : 1);
  const naive = flags.has('naive');
  const totals = new Totals();
  const startMs = performance.now();
  const from = `0x${first.toString(16)}`;
  printLine(`${count} rounds from ${from}`);
  const failed = await runRounds({ first, count, jobs: countFlag('jobs', 1), kind, naive }, (passed) => {
    totals.add(passed);
    if (json) return;
    if (process.stdout.isTTY) process.stdout.write(`\r\x1b[K${totals.rounds}/${count} rounds`);
    else if (totals.rounds % 1_000 === 0) printLine(`${totals.rounds}/${count} rounds`);
  });
  const seconds = (performance.now() - startMs) / 1_000;
  const commit = currentCommit();
  if (process.stdout.isTTY && !json) process.stdout.write('\r\x1b[K');
  if (failed !== undefined) {
    const again = `npm run holders -- --seed=${failed.seed}${kind === 'any' ? '' : ` --kind=${kind}`}${naive ? ' --naive' : ''}`;
    if (json) process.stdout.write(`${JSON.stringify({ ...failed, commit, again })}\n`);
    printLine(
      `FAILED ${failed.invariant} in round ${failed.seed} (${failed.kind}), after ${totals.rounds} that passed`,
    );
    printLine(failed.message);
    printLine(`commit ${commit}; replay: ${again}`);
    return 1;
  }
  const clean = !naive || totals.overlaps + totals.stale > 0;
  if (json) process.stdout.write(`${JSON.stringify({ from, clean, naive, seconds, commit, ...totals })}\n`);
  else printTotals(totals, seconds, `${from}${naive ? ', naive' : ''}; commit ${commit}`);
  return clean ? 0 : 1;
}

async function runWithProcesses(): Promise<number> {
  const seedText = flags.get('seed') ?? `0x${randomBytes(6).toString('hex')}`;
  const seed = parseSeed(seedText, usageError);
  const count = countFlag('rounds', 20);
  const naive = flags.has('naive');
  const startMs = performance.now();
  printLine(`${count} real rounds, seed ${seedText}`);
  const report = await runReal({
    seed,
    naive,
    rounds: count,
    onProgress: (rounds) => {
      if (process.stdout.isTTY && !json) process.stdout.write(`\r\x1b[K${rounds}/${count} rounds`);
    },
  });
  const seconds = (performance.now() - startMs) / 1_000;
  const commit = currentCommit();
  const good = naive === report.violations.length > 0;
  if (process.stdout.isTTY && !json) process.stdout.write('\r\x1b[K');
  if (json) process.stdout.write(`${JSON.stringify({ seed: seedText, good, naive, seconds, commit, ...report })}\n`);
  for (const violation of report.violations.slice(0, 20)) printLine(`${naive ? 'seen' : 'FAILED'} ${violation}`);
  const { holds, handovers, told, asleep, closestMs, accepted, turnedAway, violations } = report;
  printLine(`faults: ${formatCounts(report.faults)}`);
  printLine(
    `${holds} holds, ${handovers} followed by another: ${told} after their signal had aborted, ${asleep} while asleep`,
  );
  if (told > 0) printLine(`the closest such abort was ${closestMs.toFixed(0)} ms before another was let in`);
  printLine(`${accepted} writes accepted, ${turnedAway} turned away by their token`);
  printLine(
    `${report.rounds} rounds in ${seconds.toFixed(0)} s, ${violations.length} violations${naive ? ' of naive holders' : ''}; ` +
      `commit ${commit}; the same faults: npm run holders -- --real --rounds=${count} --seed=${seedText}${naive ? ' --naive' : ''}`,
  );
  return good ? 0 : 1;
}

function formatCounts(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .map(([name, count]) => `${name} ${count}`)
    .join(', ');
}

function printTotals(totals: Totals, seconds: number, about: string): void {
  printLine(`faults: ${formatCounts(totals.faults)}`);
  printLine(
    `${totals.holds} holds (${formatCounts(totals.kinds)}), ${totals.changes} changes of owner, ${totals.writes} writes`,
  );
  printLine(`${totals.sharedHolds} holds began beside other readers or semaphore holders`);
  printLine(`${totals.looks} first looks after a pause or a jump, ${totals.looksLost} said lost`);
  printLine(`${totals.timedOut} holds had been ended by a timer when another was let in`);
  printLine(`${totals.turnedAway} late writes turned away by their token`);
  if (flags.has('naive'))
    printLine(
      `${totals.overlaps} times another was let in while a naive holder believed; ${totals.stale} stale writes`,
    );
  const perRound = totals.cpuMs / Math.max(1, totals.rounds);
  printLine(
    `${totals.rounds} rounds ${flags.has('naive') ? 'run' : 'clean'}: ${(totals.simulatedMs / 1_000).toFixed(0)} s simulated in ` +
      `${seconds.toFixed(1)} s, ${perRound.toFixed(0)} ms of a core each; from ${about}`,
  );
}

function printLine(line: string): void {
  if (!json) process.stdout.write(`${line}\n`);
}

function countFlag(name: string, fallback: number): number {
  return parseCount(name, flags.get(name) ?? fallback, 1, usageError);
}

function usageError(message: string): never {
  process.stderr.write(`holders: ${message}; --help lists all flags\n`);
  process.exit(2);
}
