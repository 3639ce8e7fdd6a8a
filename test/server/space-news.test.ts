/** What the log says when growth is refused and taken again: once each, with what to type. */
import { expect, test } from 'vitest';
import { SpaceNews, type SpaceSeen } from '../../src/server/space-news.ts';

const calm: SpaceSeen = {
  self: 1n,
  alarms: [],
  sizeBytes: 10_000_000,
  quotaBytes: 100_000_000,
  revision: 123,
  diskLow: undefined,
  memoryLow: undefined,
};
const disk = { path: '/data', freeBytes: 5, reserveBytes: 10 };

/** The lines that these looks call for, `-` for none. */
function lines(...looks: Partial<SpaceSeen>[]): string[] {
  const news = new SpaceNews();
  return looks.map((look) => news.look({ ...calm, ...look })?.text ?? '-');
}

test('a full quota: one line with the revision to compact, one when there is room, one when growth is taken', () => {
  const full = { alarms: [1n], sizeBytes: 99_000_000 };
  const [refused, ...rest] = lines(full, full, full, { alarms: [1n] }, { alarms: [1n] }, {}, {});
  expect(refused).toContain('leasectl compaction --physical 123; leasectl alarm disarm');
  expect(rest).toEqual([
    '-',
    '-',
    'there is room again, but growth is refused until the NOSPACE alarm is disarmed: leasectl alarm disarm',
    '-',
    '-',
    'growth is taken again',
  ]);
});

test('a disk that is low for one look is no news; for two it is, with its path', () => {
  const low = { diskLow: disk };
  expect(lines(low, {}, low, {})).toEqual(['-', '-', '-', '-']);
  expect(lines(low, low)[1]).toContain('the disk of /data is down to its reserve');
  expect(lines({ ...low, alarms: [1n] })[0]).toContain('/data');
});

test('memory: the line names the heap to start with', () => {
  const memoryLow = { availableBytes: 9, reserveBytes: 10 };
  expect(lines({ memoryLow, alarms: [1n] })[0]).toContain(
    'hardly any memory left; end other programs, or leasectl compaction',
  );
});

test('a state at the limit of a member: the line does not blame the machine', () => {
  const memoryLow = { availableBytes: 9, reserveBytes: 10 };
  expect(lines({ memoryLow, isAtLimit: true, alarms: [1n] })[0]).toContain(
    'as large as a member can hold on any machine',
  );
});

test("another member's alarm: who it is, once", () => {
  const news = new SpaceNews();
  expect(news.look({ ...calm, alarms: [7n] })).toMatchObject({ level: 'warn', fields: { member: 7n } });
  expect(news.look({ ...calm, alarms: [7n] })).toBeUndefined();
  expect([news.look(calm), news.look(calm)]).toMatchObject([undefined, { level: 'info' }]);
});

test('alarms of three members that are disarmed one after the other make no lines of their own', () => {
  const all = { alarms: [1n, 2n, 3n] };
  const full = { ...all, sizeBytes: 99_000_000 };
  expect(lines(full, all, { alarms: [2n, 3n] }, { alarms: [3n] }, {}, {}).map((line) => line.slice(0, 15))).toEqual([
    'growth is refus',
    'there is room a',
    '-',
    '-',
    '-',
    'growth is taken',
  ]);
});
