/**
 * A worker process that runs seeds and prints one JSON line for each. It stops at the first failure. Arguments: first
 * seed, number of seeds, stride, profile.
 */
import { Coverage } from './coverage.ts';
import { generateFaultPlan } from './fault-plan/generate.ts';
import { Failure } from './report.ts';
import { runFaultPlan } from './run.ts';
import type { SeedResult } from './seed-result.ts';

const [first, count, stride, profile] = process.argv.slice(2);
const print = (line: SeedResult): void => void process.stdout.write(`${JSON.stringify(line)}\n`);

for (let i = 0; i < Number(count); i++) {
  const seed = BigInt(first ?? 1) + BigInt(i) * BigInt(stride ?? 1);
  const cpuBefore = process.cpuUsage();
  try {
    const report = runFaultPlan(generateFaultPlan(seed, profile));
    const { user, system } = process.cpuUsage(cpuBefore);
    const coverage = new Coverage();
    coverage.add(report);
    print({
      type: 'passed',
      seed: `0x${seed.toString(16)}`,
      simulatedMs: report.simulatedMs,
      faultsMs: report.plan.faultsMs,
      cpuMs: (user + system) / 1_000,
      calls: report.callCount,
      events: report.events,
      entries: report.entries,
      crashes: report.crashes,
      coverage: coverage.toJson(),
    });
  } catch (error) {
    const failure = error instanceof Failure ? error : undefined;
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error);
    const invariant = failure?.invariant ?? 'crash';
    print({ type: 'failed', seed: `0x${seed.toString(16)}`, invariant, atMs: failure?.atMs ?? 0, message });
    break;
  }
}
