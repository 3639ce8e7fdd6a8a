/**
 * Runs rounds in a separate process, prints each result, and exits at the first failure. Arguments: first seed, number
 * of rounds, stride, kind (or `any`), and optionally `naive`.
 */
import { runBusyRound } from './busy-round.ts';
import { generatePlan, type Kind } from './plan.ts';
import type { RoundResult } from './results.ts';
import { runRound } from './round.ts';
import { Violation } from './violation.ts';

const [first, count, stride, kindArgument, naive] = process.argv.slice(2);
const print = (line: RoundResult): void => void process.stdout.write(`${JSON.stringify(line)}\n`);

for (let i = 0; i < Number(count); i++) {
  const seed = BigInt(first ?? 1) + BigInt(i) * BigInt(stride ?? 1);
  const plan = generatePlan(seed, {
    kind: kindArgument === 'any' ? undefined : (kindArgument as Kind),
    naive: naive === 'naive',
  });
  const identity = { seed: `0x${seed.toString(16)}`, kind: plan.kind };
  const fail = (error: unknown): void => {
    const invariant = error instanceof Violation ? error.invariant : 'crash';
    const message = error instanceof Violation ? error.message : error instanceof Error ? `${error.stack}` : `${error}`;
    print({ type: 'failed', ...identity, invariant, message });
    process.exit(0);
  };
  // Any unhandled rejection fails the round.
  process.removeAllListeners('unhandledRejection').on('unhandledRejection', fail);
  const cpuAtStart = process.cpuUsage();
  try {
    const report = await runRound(plan);
    if (kindArgument === 'any' && naive !== 'naive') await runBusyRound(seed);
    const { user, system } = process.cpuUsage(cpuAtStart);
    print({ type: 'passed', ...identity, cpuMs: (user + system) / 1_000, report });
  } catch (error) {
    fail(error);
  }
}
