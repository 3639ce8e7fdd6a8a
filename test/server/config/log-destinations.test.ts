/** Log files named by --log-outputs. */
import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { openLogDestinations } from '../../../src/server/config/log-destinations.ts';
import { tempDir } from '../../support/temp.ts';

const gap = (lines: number): string => `${lines} missing\n`;
let home = '';
beforeEach(() => {
  home = tempDir('leasehold-log-');
});

test('each line is appended to every file, even after truncation', { tags: ['posix'] }, () => {
  const files = ['a.log', 'b.log'].map((name) => join(home, name));
  writeFileSync(join(home, 'a.log'), 'old\n');
  const log = openLogDestinations(files, gap);
  log.write('one\n');
  log.flushSync();
  expect(files.map((file) => readFileSync(file, 'utf8'))).toEqual(['old\none\n', 'one\n']);
  truncateSync(join(home, 'a.log'));
  log.write('two\n');
  log.flushSync();
  expect(files.map((file) => readFileSync(file, 'utf8'))).toEqual(['two\n', 'one\ntwo\n']);
});

test('an unwritable file is reported with the reason', () => {
  const file = join(home, 'none', 'a.log');
  expect(() => openLogDestinations([file], gap)).toThrow(
    `cannot write ${file} (ENOENT); choose another file, or stderr`,
  );
});
