/**
 * The memory that each operation allocates stays within its budget. The budgets are 10 % above what Node 26 needs.
 * Give the reason here when raising one. A single write includes a turn and two messages for the leader's durable
 * index (docs/internals/follower-commit.md).
 * Requests use promises and protobufjs, because callbacks and hand-written encoders gain less than 10 % of throughput.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { beforeAll, expect, test } from 'vitest';
import { countedOperations } from './count.ts';

/** The workload, its clients, and the bytes of heap and of buffers per operation, summed over three members. */
const budgets = [
  ['grant', 1, 116_600, 580],
  ['grant', 100, 17_500, 710],
  ['grant, follower', 1, 126_700, 450],
  ['grant, follower', 100, 18_600, 740],
  ['put-lease', 1, 121_700, 30_070],
  ['put-lease', 100, 21_500, 5_340],
  ['lock', 1, 136_700, 21_850],
  ['lock', 100, 37_200, 5_880],
  ['revoke', 1, 119_800, 17_630],
  ['revoke', 100, 21_100, 2_300],
  ['time-to-live', 1, 52_500, 370],
  ['time-to-live', 100, 11_600, 440],
  ['range', 1, 51_700, 550],
  ['range', 100, 9_800, 580],
  ['range, follower', 1, 40_100, 550],
  ['range, follower', 100, 9_600, 580],
  ['range, serializable', 1, 16_900, 550],
  ['range, serializable', 100, 8_500, 580],
  ['keep-alive', 1, 46_100, 0],
  ['keep-alive', 100, 4_700, 150],
  ['keep-alive, follower', 1, 33_900, 0],
  ['keep-alive, follower', 100, 5_600, 50],
  ['watch', 1, 598_200, 73_690],
  ['watch', 100, 128_700, 41_710],
];

let measured = {};
beforeAll(async () => {
  const program = fileURLToPath(new URL('memory-process.ts', import.meta.url));
  const flags = ['--no-opt', '--no-maglev', '--expose-gc', '--min-semi-space-size=128', '--max-semi-space-size=128'];
  measured = JSON.parse((await promisify(execFile)(process.execPath, [...flags, program])).stdout);
}, 600_000);

test.each(budgets)(
  '%s with %i clients allocates no more than its budget',
  (workload, clients, heapBytes, bufferBytes) => {
    const actual = measured[`${workload} ${clients}`];
    expect(actual.heapBytes).toBeLessThanOrEqual(heapBytes);
    // A collection during the measurement would hide allocations.
    expect(actual.heapBytes).toBeGreaterThan(heapBytes / 2);
    // Node allocates small buffers a pool at a time.
    expect(actual.bufferBytes).toBeLessThanOrEqual(bufferBytes + (2 * Buffer.poolSize) / countedOperations(clients));
  },
);

test('every workload has a budget', () => {
  expect(budgets.map(([workload, clients]) => `${workload} ${clients}`)).toEqual(Object.keys(measured));
});
