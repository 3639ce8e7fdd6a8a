/** Numbers, times and keys as the console shows them. */
import { expect, test } from 'vitest';
import { formatBytes, formatCount, formatDuration, formatId, formatKey } from '../../../src/tools/console/format.ts';

test('formats durations in at most two units', () => {
  const shown = [-5, 0, 400, 9_900, 12_000, 59_999, 60_000, 200_000, 3_600_000, 7_500_000, 97_200_000].map(
    formatDuration,
  );
  const expected = [
    '0 s',
    '0.0 s',
    '0.4 s',
    '9.9 s',
    '12 s',
    '1 min',
    '1 min',
    '3 min 20 s',
    '1 h',
    '2 h 5 min',
    '1 d 3 h',
  ];
  expect(shown).toEqual(expected);
});

test('formats counts, sizes and IDs', () => {
  expect([formatCount(7), formatCount(1_234_567)]).toEqual(['7', '1\u202f234\u202f567']);
  expect([formatBytes(0), formatBytes(4_662), formatBytes(536_870_912)]).toEqual(['0 B', '4.6 KiB', '512 MiB']);
  expect([formatId('-1'), formatId('8995050268567539922')]).toEqual(['ffffffffffffffff', '7cd4d68fbac010d2']);
});

test('escapes the unprintable bytes of keys', () => {
  const key = (raw: string | readonly number[]): string => formatKey(Buffer.from(raw as string).toString('base64'));
  expect([key('workers/7'), key('<b>ü</b>'), key('a\0\n')]).toEqual(['workers/7', '<b>ü</b>', 'a\\u0000\\u000a']);
  expect(key([97, 200, 1])).toBe('a\\xc8\\u0001');
  expect(key('a\u202e\u009b')).toBe('a\\u202e\\u009b');
});
