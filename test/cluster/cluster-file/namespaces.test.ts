/**
 * Three machines, each a network namespace, lose their disks in turn.
 * @module-tag slow
 * @module-tag linux
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { checkNamespaceSupport, namespaceEnvironment, unshareArguments } from '../../../cluster/launcher/namespaces.ts';
import { tempDir } from '../../support/temp.ts';

const missing = checkNamespaceSupport();

test('V15, S13: ten rounds of wiped members lose no lock and no write, and two wiped ones do not serve', {
  timeout: 900_000,
}, async ({ skip, annotate }) => {
  if (missing !== undefined) skip(`needs network namespaces: ${missing}`);
  const program = [process.execPath, fileURLToPath(new URL('namespaces-process.ts', import.meta.url))];
  const args = ['--pid', '--fork', '--kill-child', ...unshareArguments, ...program, tempDir(), '10'];
  const { stdout } = await promisify(execFile)('unshare', args, { env: namespaceEnvironment(), timeout: 880_000 });
  await annotate(stdout);
  const result = JSON.parse(stdout);
  expect(result).toMatchObject({ ids: 30, answer: 'unavailable' });
  expect(result.slowestMs).toBeLessThan(30_000);
});
