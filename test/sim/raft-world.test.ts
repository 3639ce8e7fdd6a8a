/**
 * The small Raft world over many seeds. `SEEDS=5000 npx vitest run test/sim/raft-world` runs more, `SEED=17` one alone;
 * `FROM=1000` begins elsewhere. The figures of a run are printed at its end.
 */
import { expect, test } from 'vitest';
import { type RaftWorldResult, runRaftWorld } from './raft-world.ts';

const only = process.env['SEED'];
const first = Number(only ?? process.env['FROM'] ?? 1);
const seeds = only === undefined ? Number(process.env['SEEDS'] ?? 300) : 1;

function optionsOf(seed: number, changes: boolean) {
  return { seed, members: [3, 3, 5, 3, 5, 1][seed % 6] as number, faultsMs: 6_000, changes };
}

test(`R1-R9, R11, R12, S1, V1 hold over ${seeds} seeds`, { tags: ['slow'], timeout: 3_600_000 }, () => {
  const sum = runAll(false);
  expect(sum.refused, 'members that keep the rules refuse nothing of each other').toBe(0);
  expect(sum.committed).toBeGreaterThan(20 * seeds);
});

test(`with members that come and go, R15 and V12 too, over ${seeds} seeds`, {
  tags: ['slow'],
  timeout: 3_600_000,
}, () => {
  const sum = runAll(true);
  expect(sum.refused, 'members that keep the rules refuse nothing of each other').toBe(0);
  expect(sum.changes).toBeGreaterThan(2 * seeds);
});

test('a run is a function of its seed', () => {
  expect(run(4, true)).toEqual(run(4, true));
});

function runAll(changes: boolean): RaftWorldResult {
  const sum = { committed: 0, leaders: 0, crashes: 0, installs: 0, rounds: 0, refused: 0, changes: 0, events: 0 };
  for (let seed = first; seed < first + seeds; seed++) {
    const result = run(seed, changes);
    for (const key of Object.keys(result) as (keyof RaftWorldResult)[]) sum[key] += result[key];
  }
  console.log(`raft world: ${JSON.stringify({ seeds, ...sum })}`);
  return sum;
}

function run(seed: number, changes: boolean): RaftWorldResult {
  try {
    return runRaftWorld(optionsOf(seed, changes));
  } catch (error) {
    const why = error instanceof Error ? (error.stack ?? error.message) : String(error);
    throw new Error(`seed ${seed}: ${why}\nreplay: SEED=${seed} npx vitest run test/sim/raft-world.test.ts`);
  }
}
