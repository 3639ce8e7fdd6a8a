/**
 * Finds the stored fault plans, fuzz inputs and seeds that once failed. `catalog/regressions.ts` pairs each with its
 * bug.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { parse } from 'node:path';
import { generatePlan } from '../client/faults/plan.ts';
import { regressionSeeds } from '../client/faults/regression-seeds.ts';
import { runRound } from '../client/faults/round.ts';
import { decodeFaultPlan } from '../sim/fault-plan/fault-plan.ts';
import { runFaultPlan } from '../sim/run.ts';
import { Violation } from '../sim/violation.ts';

/** Throws or rejects if the input fails. */
type Replay = () => unknown;

/** Returns the inputs by name. A file is named without its extension. */
export function regressionInputs(): ReadonlyMap<string, Replay> {
  const inputs = new Map<string, Replay>();
  for (const [name, url] of listFiles('../sim/regress/')) {
    inputs.set(name, () => runFaultPlan(decodeFaultPlan(readFileSync(url, 'utf8'))));
  }
  for (const [name, url] of listFiles('../fuzz/regressions/')) {
    inputs.set(name, () => replayFuzzInput(name, readFileSync(url)));
  }
  for (const seed of regressionSeeds) inputs.set(`holders-${seed}`, () => runRound(generatePlan(seed)));
  return inputs;
}

function listFiles(path: string): (readonly [string, URL])[] {
  const directory = new URL(path, import.meta.url);
  const files = readdirSync(directory).filter((file) => file !== 'README.md' && !file.startsWith('.'));
  return files.map((file) => [parse(file).name, new URL(file, directory)]);
}

/** The name of the input begins with that of its target. */
async function replayFuzzInput(name: string, input: Buffer): Promise<void> {
  const [target] = name.split('-');
  const { fuzz } = await import(`../fuzz/${target}-target.ts`);
  try {
    await fuzz(input);
  } catch (error) {
    throw new Violation('fuzz', error instanceof Error ? (error.stack ?? error.message) : String(error));
  }
}
