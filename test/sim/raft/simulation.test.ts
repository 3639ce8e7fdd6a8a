/**
 * Runs the Raft simulation over many seeds and prints statistics. `SEEDS=5000 npx vitest run test/sim/raft` runs more,
 * `SEED=17` runs one, and `FROM=1000` sets the first seed.
 */
import { expect, test } from 'vitest';
import { type RaftSimResult, runRaftSimulation } from './simulation.ts';

const only = process.env['SEED'];
const first = Number(only ?? process.env['FROM'] ?? 1);
const seeds = only === undefined ? Number(process.env['SEEDS'] ?? 300) : 1;

function optionsFor(seed: number, changes: boolean) {
  return { seed, members: [3, 3, 5, 3, 5, 1][seed % 6] as number, faultsMs: 6_000, changes };
}

test(`R1-R9, R11, R12, S1, V1 hold over ${seeds} seeds`, { tags: ['slow'] }, () => {
  const sum = runAll(false);
  expect(sum.invalidMessages, 'correct members send no invalid messages').toBe(0);
  expect(sum.committed).toBeGreaterThan(20 * seeds);
});

test(`R15 and V12 also hold with membership changes, over ${seeds} seeds`, { tags: ['slow'] }, () => {
  const sum = runAll(true);
  expect(sum.invalidMessages, 'correct members send no invalid messages').toBe(0);
  expect(sum.changes).toBeGreaterThan(2 * seeds);
});

test('a run is a function of its seed', () => {
  expect(run(4, true)).toEqual(run(4, true));
});

function runAll(changes: boolean): RaftSimResult {
  const sum = {
    committed: 0,
    leaders: 0,
    crashes: 0,
    installs: 0,
    rounds: 0,
    invalidMessages: 0,
    changes: 0,
    events: 0,
  };
  for (let seed = first; seed < first + seeds; seed++) {
    const result = run(seed, changes);
    for (const key of Object.keys(result) as (keyof RaftSimResult)[]) sum[key] += result[key];
  }
  console.log(`raft simulation: ${JSON.stringify({ seeds, ...sum })}`);
  return sum;
}

function run(seed: number, changes: boolean): RaftSimResult {
  try {
    return runRaftSimulation(optionsFor(seed, changes));
  } catch (error) {
    const details = error instanceof Error ? (error.stack ?? error.message) : String(error);
    throw new Error(`seed ${seed}: ${details}\nreplay: SEED=${seed} npx vitest run test/sim/raft/simulation.test.ts`);
  }
}
