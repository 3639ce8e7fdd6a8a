/** Source mapping of stack traces. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { runInThisContext } from 'node:vm';
import { expect, onTestFinished, test } from 'vitest';
import { installSourceMap } from '../../src/bin/sources.ts';
import { tempDir } from '../support/temp.ts';

test('a stack trace is source-mapped unless a stream reads it first', () => {
  const root = tempDir('leasehold-sources-');
  const { prepareStackTrace } = Error;
  onTestFinished(() => {
    Error.prepareStackTrace = prepareStackTrace;
  });
  const file = join(root, 'dist', 'programs', 'program.cjs');
  mkdirSync(join(file, '..'), { recursive: true });
  writeFileSync(`${file}.sources`, JSON.stringify({ version: 3, sources: ['../../src/a.ts'], mappings: 'AAAA' }));
  installSourceMap(file);
  const createError = (): Error => runInThisContext('new Error("gone")', { filename: 'program.cjs' });
  const [bug, writeError, destroyError] = [createError(), createError(), createError()];
  const stream = (): Writable =>
    new Writable({ write: (_chunk, _encoding, done) => done(writeError) }).on('error', String);
  stream().write('x');
  stream().destroy(destroyError);
  expect([bug, writeError, destroyError].map(({ stack }) => stack?.split('\n')[1]?.trim())).toEqual([
    'at src/a.ts:1:1',
    'at program.cjs:1:1',
    'at program.cjs:1:1',
  ]);
});
