/**
 * `npm run holders`: tests the client's locks, elections and leases under faults. A running process that considers
 * itself a holder must be one in the cluster's state. On failure, the last line is the command that replays the round.
 */
import { availableParallelism } from 'node:os';
import { CommandLine } from '../cluster/command-line.ts';
import { kinds } from '../test/client/faults/plan.ts';
import { runReal } from '../test/client/faults/real/rounds.ts';
import { type RoundFailed, type RoundPassed, Totals } from '../test/client/faults/results.ts';
import { currentCommit } from './sim/progress.ts';
import { runWorkers } from './sim/workers.ts';

const help = `Usage: npm run holders [-- flags]

Clients compete for a lock in virtual time while their processes are paused, suspended, partitioned, closed and killed, their
clocks jump, and members crash. Checks that a running process never considers itself the holder of a lock that has moved on,
even right after a pause; that fencing tokens reject stale writes; that the lock can be acquired at the end; and that closed
clients leave nothing behind. A semaphore must stay within its limit, and readers must exclude writers. See docs/internals/testing.md.

  --rounds=N    number of rounds (default 200)
  --seed=0x…    run this seed; with --rounds, the first seed (default: random)
  --kind=KIND   one of ${kinds.join(', ')} (default: random)
  --real        use real processes and time, with one pause or partition per round (needs npm run build)
  --naive       ignore abort signals and fencing tokens, to count the violations they prevent; exits with 1 if there are none
  --jobs=N      parallel processes (default 1; this machine has ${availableParallelism()} cores)
  -w json       print one JSON object at the end
  --help

Exits with 1 if a guarantee is violated.
`;

const commandLine: CommandLine = new CommandLine({
  name: 'holders',
  help,
  values: ['rounds', 'seed', 'kind', 'jobs', 'write-out'],
  switches: ['real', 'naive'],
});
const { flags } = commandLine;
const json = flags.get('write-out') === 'json';
const kind = commandLine.choice('kind', ['any', ...kinds]);
process.exitCode = flags.has('real') ? await runWithProcesses() : await runSimulated();

async function runSimulated(): Promise<number> {
  const first = commandLine.seed();
  const count = commandLine.count('rounds', flags.has('seed') ? 1 : 200);
  const naive = flags.has('naive');
  const totals = new Totals();
  const startMs = performance.now();
  const from = `0x${first.toString(16)}`;
  printLine(`${count} rounds from ${from}`);
  const script = 'test/client/faults/rounds-process.ts';
  const range = { first, count, jobs: commandLine.count('jobs', 1) };
  const failed = await runWorkers<RoundPassed, RoundFailed>(script, range, [kind, naive ? 'naive' : ''], (passed) => {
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
  const seed = commandLine.seed();
  const seedText = flags.get('seed') ?? `0x${seed.toString(16)}`;
  const count = commandLine.count('rounds', 20);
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
    `${holds} holds, ${handovers} followed by another: ${told} after their signal had aborted, ${asleep} while paused`,
  );
  if (told > 0) printLine(`the closest such abort was ${closestMs.toFixed(0)} ms before the next acquisition`);
  printLine(`${accepted} writes accepted, ${turnedAway} rejected by their fencing token`);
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
  printLine(`${totals.sharedHolds} holds overlapped with other readers or semaphore holders`);
  printLine(`${totals.looks} checks right after a pause or clock jump, ${totals.looksLost} reported a loss`);
  printLine(`${totals.timedOut} holds had been ended by a timer before the next acquisition`);
  printLine(`${totals.turnedAway} late writes rejected by their fencing token`);
  if (flags.has('naive')) {
    printLine(`${totals.overlaps} times a naive holder overlapped with the next; ${totals.stale} stale writes`);
  }
  const perRound = totals.cpuMs / Math.max(1, totals.rounds);
  printLine(
    `${totals.rounds} rounds ${flags.has('naive') ? 'run' : 'clean'}: ${(totals.simulatedMs / 1_000).toFixed(0)} s simulated in ` +
      `${seconds.toFixed(1)} s, ${perRound.toFixed(0)} ms of a core each; from ${about}`,
  );
}

function printLine(line: string): void {
  if (!json) process.stdout.write(`${line}\n`);
}
