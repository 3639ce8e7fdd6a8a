/** How disk, memory and state size are reported to the node, the log and the metrics. */
import { expect, test } from 'vitest';
import type { Input } from '../../../src/core/node/input.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { Logger } from '../../../src/server/log/logger.ts';
import { MemoryMonitor } from '../../../src/server/monitoring/memory-monitor.ts';
import { SpaceMonitor } from '../../../src/server/monitoring/space-monitor.ts';

const hour = 3_600_000;

function setUp(quotaBytes: number, effective = quotaBytes, requestBytesMax = 1) {
  const [lines, inputs]: [string[], Input[]] = [[], []];
  const record = (text: string): void => void lines.push(text);
  const log: Logger = {
    debug: record,
    info: record,
    warn: record,
    error: record,
    fatal: record,
    child: () => log,
    flush: () => {},
  };
  const memory = { availableBytes: 1e9 };
  const disk = { freeBytes: 100, reserveBytes: 10 };
  const machine = new StateMachine();
  const state = { sizeBytes: 0, nowMs: 0 };
  const node = {
    enqueue: (input: Input) => void inputs.push(input),
    options: { member: 1n, quotaBytes: effective },
    machine: {
      alarms: machine.alarms,
      keyTable: machine.keyTable,
      revision: 7,
    },
    space: {
      get usedBytes() {
        return state.sizeBytes;
      },
    },
  } as unknown as ConstructorParameters<typeof SpaceMonitor>[0]['node'];
  const monitor = new SpaceMonitor({
    storage: { space: () => Promise.resolve({ ...disk }) },
    log,
    node,
    config: { limitsHistory: false, quotaBytes, autoCompaction: undefined, requestBytesMax },
    memory: new MemoryMonitor(() => memory.availableBytes, 1e9),
    clock: () => state.nowMs,
  });
  return { monitor, lines, inputs, memory, disk, machine, state };
}

test('a quota that does not fit in memory causes a warning at startup', () => {
  expect(setUp(1_000, 1_000).lines).toEqual([]);
  const [line] = setUp(512 * 2 ** 20, 100 * 2 ** 20).lines;
  expect(line).toMatch(/^--quota-backend-bytes: .* a lower one applies$/);
});

test('the reserve fits the largest request', async () => {
  const { monitor, inputs } = setUp(1_000, 1_000, 30);
  await monitor.measure();
  expect(inputs).toMatchObject([{ freeBytes: 100, reserveBytes: 120 }]);
});

test('disk space and low memory are reported to the node', async () => {
  const { monitor, inputs, memory, state } = setUp(1_000);
  const measure = async (): Promise<void> => {
    state.nowMs += 1_000;
    await monitor.measure();
  };
  await measure();
  expect(inputs).toEqual([
    { type: 'diskSpace', freeBytes: 100, reserveBytes: 10, memoryLow: false, memorySpareBytes: 1e9 - 64 * 2 ** 20 },
  ]);
  memory.availableBytes = 1e6;
  for (let i = 0; i < 5; i++) await measure();
  expect(inputs.at(-1)).toMatchObject({ memoryLow: true });
  memory.availableBytes = 9e8;
  for (let i = 0; i < 5; i++) await measure();
  expect(inputs.at(-1)).toMatchObject({ memoryLow: false });
});

test('uncompacted history causes a warning days before it fills the quota', async () => {
  const { monitor, lines, state } = setUp(1_000_000);
  for (let minute = 0; minute < 24 * 60; minute++) {
    state.nowMs = (minute / 60) * hour;
    state.sizeBytes = (1_000_000 * minute) / (5 * 24 * 60);
    await monitor.measure();
  }
  expect(lines).toHaveLength(1);
  expect(lines[0]).toMatch(/full in about [45] days.*--auto-compaction-retention/);
  expect(monitor.quotaFullInMs / hour).toBeCloseTo(4 * 24, -1);
});
