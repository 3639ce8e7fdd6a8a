/** The log messages when writes are rejected for lack of space, and when they are accepted again. */
import { expect, test } from 'vitest';
import { SpaceLog, type SpaceSample } from '../../../src/server/monitoring/space-log.ts';

const healthy: SpaceSample = {
  self: 1n,
  alarms: [],
  sizeBytes: 10_000_000,
  quotaBytes: 100_000_000,
  revision: 123,
  diskLow: undefined,
  memoryLow: undefined,
};
const disk = { path: '/data', freeBytes: 5, reserveBytes: 10 };

/** Returns the message for each sample, or `-` for none. */
function lines(...samples: Partial<SpaceSample>[]): string[] {
  const spaceLog = new SpaceLog();
  return samples.map((sample) => spaceLog.update({ ...healthy, ...sample })?.text ?? '-');
}

test('a full quota logs once with the revision to compact, once when space is free, and once after the disarm', () => {
  const full = { alarms: [1n], sizeBytes: 99_000_000 };
  const [first, ...rest] = lines(full, full, full, { alarms: [1n] }, { alarms: [1n] }, {}, {});
  expect(first).toContain('leasectl compaction --physical 123; leasectl alarm disarm');
  expect(rest).toEqual([
    '-',
    '-',
    'space is available again, but puts and grants are rejected until the NOSPACE alarm is disarmed: leasectl alarm disarm',
    '-',
    '-',
    'accepting puts and grants again',
  ]);
});

test('low disk space is logged with its path after two consecutive samples', () => {
  const low = { diskLow: disk };
  expect(lines(low, {}, low, {})).toEqual(['-', '-', '-', '-']);
  expect(lines(low, low)[1]).toContain('the disk of /data is almost full');
  expect(lines({ ...low, alarms: [1n] })[0]).toContain('/data');
});

test('low memory is logged with a remedy', () => {
  const memoryLow = { availableBytes: 9, reserveBytes: 10 };
  expect(lines({ memoryLow, alarms: [1n] })[0]).toContain(
    'almost no free memory; stop other programs, or run: leasectl compaction',
  );
});

test('the maximum state size is not reported as low memory', () => {
  const memoryLow = { availableBytes: 9, reserveBytes: 10 };
  expect(lines({ memoryLow, isAtLimit: true, alarms: [1n] })[0]).toContain('the maximum size for a member');
});

test('another member’s alarm is logged once with its ID', () => {
  const spaceLog = new SpaceLog();
  expect(spaceLog.update({ ...healthy, alarms: [7n] })).toMatchObject({ level: 'warn', fields: { member: 7n } });
  expect(spaceLog.update({ ...healthy, alarms: [7n] })).toBeUndefined();
  expect([spaceLog.update(healthy), spaceLog.update(healthy)]).toMatchObject([undefined, { level: 'info' }]);
});

test('disarming several alarms one by one logs no extra lines', () => {
  const all = { alarms: [1n, 2n, 3n] };
  const full = { ...all, sizeBytes: 99_000_000 };
  expect(lines(full, all, { alarms: [2n, 3n] }, { alarms: [3n] }, {}, {}).map((line) => line.slice(0, 15))).toEqual([
    'rejecting puts ',
    'space is availa',
    '-',
    '-',
    '-',
    'accepting puts ',
  ]);
});
