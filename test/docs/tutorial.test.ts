/**
 * Follows the tutorial: types each command block into a shell, and waits for the output that the page shows.
 * @module-tag slow
 * @module-tag posix
 */
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { root } from '../../scripts/steps.ts';
import { tempDir } from '../support/temp.ts';
import { openShell } from './shell.ts';

const page = readFileSync(join(root, 'docs/learn/tutorial.md'), 'utf8');

/** Masks lease IDs, remaining times and member names. */
const normalize = (text: string) => text.replace(/\b[0-9a-f]{16}\b|\b\d{14}\b|remaining\(\d+s\)|\bn[123]\b/g, '_');

/** A folder in which `dist`, `examples` and `leasehold/client` resolve as they do in a clone. */
function createFolder() {
  const folder = tempDir('leasehold-tutorial-');
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(root, join(folder, 'node_modules/leasehold'));
  for (const name of ['dist', 'examples']) symlinkSync(join(root, name), join(folder, name));
  return folder;
}

test('the tutorial works as written', { timeout: 300_000 }, async () => {
  // This cluster has free ports. It replaces `npm start` and its output, which test/cluster/tools/launcher.test.ts
  // covers.
  const [start, , ...blocks] = page.matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm);
  expect(start[2]).toBe('npm start\n');
  const cluster = await ProcessCluster.start({ proxied: false });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);

  const folder = createFolder();
  const shell = openShell(folder);
  const printed = (line: string) =>
    expect.poll(() => normalize(shell.output), { timeout: 60_000 }).toContain(normalize(line));
  for (const [, language, text] of blocks) {
    if (language === 'js') writeFileSync(join(folder, 'worker.mjs'), text);
    if (language === 'text') for (const line of text.trimEnd().split('\n')) await printed(line);
    if (language !== 'sh') continue;
    const { pid } = await cluster.leader();
    shell.output = '';
    shell.type(text.replace(/127\.0\.0\.1:2379\S+/, cluster.endpoints.join(',')).replace('LEADER_PID', String(pid)));
    shell.type('echo "block ended with $?"\n');
    await printed('block ended with 0');
  }
  expect(cluster.members.filter(({ running }) => running)).toHaveLength(2);
  expect(existsSync(join(folder, 'worker.mjs'))).toBe(false);
});
