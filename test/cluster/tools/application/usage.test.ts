/** The command line of `leasehold-cluster --chaos`. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../../../../scripts/steps.ts';

const chaos = (...args) =>
  spawnSync(process.execPath, [join(root, 'dist/bin/cluster.js'), '--chaos', ...args], { encoding: 'utf8' });

test.each([
  [[], "give your application's command after --"],
  [['node', 'app.js'], 'put -- before the command'],
  [['--fault=pause', '--', 'x'], '--fault=pause is not one of holder, member, '],
  [['--minutes=soon', '--', 'x'], '--minutes must be a number above 0'],
  [['--instances=21', '--', 'x'], '--instances must be 20 at most'],
  [['--lock=a,', '--', 'x'], '--lock has an empty prefix'],
  [['--check=', '--', 'x'], '--check'],
  [[`--report=${join(root, 'package.json/x')}`, '--', 'x'], 'choose a folder with --report'],
])('%j is a usage error', (args, message) => {
  expect(chaos(...args)).toMatchObject({ status: 2, stdout: '', stderr: expect.stringContaining(message) });
});
