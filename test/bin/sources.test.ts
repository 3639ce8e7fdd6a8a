/** Which stack traces name source files. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { runInThisContext } from 'node:vm';
import { expect, onTestFinished, test } from 'vitest';
import { showSources } from '../../src/bin/sources.ts';

test('a trace names its source, unless only a stream has read it: a client that leaves costs no source map', () => {
  const root = mkdtempSync(join(tmpdir(), 'leasehold-sources-'));
  const { prepareStackTrace } = Error;
  onTestFinished(() => {
    Error.prepareStackTrace = prepareStackTrace;
    rmSync(root, { recursive: true });
  });
  const file = join(root, 'dist', 'programs', 'program.cjs');
  mkdirSync(join(file, '..'), { recursive: true });
  writeFileSync(`${file}.sources`, JSON.stringify({ version: 3, sources: ['../../src/a.ts'], mappings: 'AAAA' }));
  showSources(file);
  const made = (): Error => runInThisContext('new Error("gone")', { filename: 'program.cjs' });
  const [bug, ofWrite, ofEnd] = [made(), made(), made()];
  const stream = (): Writable =>
    new Writable({ write: (_chunk, _encoding, done) => done(ofWrite) }).on('error', String);
  stream().write('x');
  stream().destroy(ofEnd);
  expect([bug, ofWrite, ofEnd].map(({ stack }) => stack?.split('\n')[1]?.trim())).toEqual([
    'at src/a.ts:1:1',
    'at program.cjs:1:1',
    'at program.cjs:1:1',
  ]);
});
