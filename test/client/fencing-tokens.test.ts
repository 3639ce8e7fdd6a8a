/**
 * Runs the SQL and file recipes of docs/develop/fencing-tokens.md verbatim, and checks that they reject stale holders.
 * @module-tag slow
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { tempDir } from '../support/temp.ts';

const page = readFileSync(new URL('../../docs/develop/fencing-tokens.md', import.meta.url), 'utf8');
const blocks = (language: string): readonly string[] =>
  [...page.matchAll(new RegExp(`^\`\`\`${language}\n([\\s\\S]*?)^\`\`\`$`, 'gm'))].map(([, code]) => code ?? '');

let directory: string;
beforeEach(() => {
  directory = tempDir('tokens-');
});

test('the row and transaction recipes reject a smaller token', (context) => {
  if (spawnSync('sqlite3', ['--version']).status !== 0) context.skip('sqlite3 is not installed (apt: sqlite3)');
  const [row = '', transaction = ''] = blocks('sql');
  const [create = '', raise = ''] = transaction.split('\n\n');
  const invoices =
    "create table invoices (id int, state text, fence int); insert into invoices values (42, 'open', 0);";
  const withEachToken = (sql: string): string =>
    [5, 5, 7, 6, 7].map((token) => `.param set $1 ${token}\n${sql}\nselect changes();\n`).join('');
  const input = `${invoices}\n${create}\n.param init\n${withEachToken(row)}${withEachToken(raise)}`;
  const changed = execFileSync('sqlite3', ['-batch', ':memory:'], { input, encoding: 'utf8' });
  expect(changed.trim().split('\n').join('')).toBe('1110111101');
});

test('the file of a stale holder is not read', () => {
  const writeScript = (name: string, text: string): void =>
    writeFileSync(join(directory, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  writeScript('leasectl', 'shift 3; exec "$@"');
  writeScript('date', 'echo "by $LEASEHOLD_LOCK_TOKEN"');
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` };
  const read = ['9', '10', '9'].map((token) =>
    execFileSync('sh', ['-c', blocks('sh').join('')], {
      cwd: directory,
      env: { ...env, LEASEHOLD_LOCK_TOKEN: token },
      encoding: 'utf8',
    }),
  );
  expect(read).toEqual(['by 9\n', 'by 10\n', 'by 10\n']);
});
