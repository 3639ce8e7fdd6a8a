import { expect, it } from 'vitest';
import { dataFormats, newestDataFormat, oldestDataFormat, releaseOfDataFormat } from '../../src/base/data-format.ts';
import { release } from '../../src/base/release.ts';

it('lists every format from oldest to newest, and this release supports them all', () => {
  const numbers = Array.from({ length: newestDataFormat - oldestDataFormat + 1 }, (_, i) => oldestDataFormat + i);
  expect(dataFormats.map(({ number }) => number)).toEqual(numbers);
  expect(releaseOfDataFormat(newestDataFormat)?.localeCompare(release, 'en', { numeric: true })).toBeLessThanOrEqual(0);
  expect(releaseOfDataFormat(newestDataFormat + 1)).toBeUndefined();
});
