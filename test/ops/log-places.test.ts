/** --log-outputs: files are written behind what they hold, and one that cannot be written is a mistake with a line. */
import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { openLogPlaces } from '../../src/ops/log-places.ts';
import { tempDir } from '../support/temp.ts';

const gap = (lines: number): string => `${lines} missing\n`;
let home = '';
beforeEach(() => {
  home = tempDir('leasehold-log-');
});

test('every file has every line, behind what was there, also after it was cut short', { tags: ['posix'] }, () => {
  const files = ['a.log', 'b.log'].map((name) => join(home, name));
  writeFileSync(join(home, 'a.log'), 'old\n');
  const log = openLogPlaces(files, gap);
  log.write('one\n');
  log.flushSync();
  expect(files.map((file) => readFileSync(file, 'utf8'))).toEqual(['old\none\n', 'one\n']);
  truncateSync(join(home, 'a.log'));
  log.write('two\n');
  log.flushSync();
  expect(files.map((file) => readFileSync(file, 'utf8'))).toEqual(['two\n', 'one\ntwo\n']);
});

test('a file that cannot be written is named, with the reason', () => {
  const file = join(home, 'none', 'a.log');
  expect(() => openLogPlaces([file], gap)).toThrow(`cannot write ${file} (ENOENT); name another file, or stderr`);
});
