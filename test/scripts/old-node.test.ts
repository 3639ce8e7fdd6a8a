/** The programs and npm's scripts under a Node.js that is older than `package.json` requires. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../../scripts/steps.ts';
import { tempDir } from '../support/temp.ts';

const { bin, engines, scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const required = Number(engines.node.replace('>=', ''));

test.each([
  ...Object.entries(bin).map(([name, path]) => [name, [path, '--help']]),
  ...['start', 'test', 'prepack', 'build'].map((name) => [name, scripts[name].split(' && ')[0].split(' ').slice(1)]),
])('%s asks for a newer one in one line', (_, args) => {
  const preload = join(tempDir('old-node-'), 'version.cjs');
  writeFileSync(preload, `Object.defineProperty(process.versions, 'node', { value: '${required - 1}.9.0' });`);
  const { status, stdout, stderr } = spawnSync(process.execPath, ['-r', preload, ...args], {
    cwd: root,
    encoding: 'utf8',
  });
  expect([status, stdout]).toEqual([1, '']);
  expect(stderr).toMatch(
    new RegExp(`^leasehold needs Node.js ${required} or later, but .* is ${required - 1}.9.0; .*\n$`),
  );
});
