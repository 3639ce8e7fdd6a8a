/**
 * Runs the commands of docs/BACKUPS.md as they are written, with each member's name and directory.
 * @module-tag slow
 * @module-tag posix
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { startCluster } from './fixture.ts';

vi.setConfig({ testTimeout: 180_000 });

const page = readFileSync(new URL('../../../docs/BACKUPS.md', import.meta.url), 'utf8');
const names = ['a', 'b', 'c'];

function blocksOf(heading: string): string[] {
  const section = page.split('\n## ').find((text) => text.startsWith(`${heading}\n`));
  return [...section.matchAll(/```sh\n(.*?)```/gs)].map(([, block]) => block);
}

function run({ folder }, block: string, name = 'a'): string {
  const programs = ['leasehold', 'leasectl'].map(
    (each) => `${each}() { "${process.execPath}" "${join(defaultProgram, '..', each)}.js" "$@"; }`,
  );
  const script = block.replace('--name=a', `--name=${name}`).replace(/\bdata\b(?!-dir)/g, name);
  return execFileSync('sh', ['-ec', [...programs, script].join('\n')], { cwd: folder, encoding: 'utf8' });
}

test('a snapshot is saved and restored, and then the cluster starts over', async () => {
  const cluster = await startCluster();
  await cluster.client().put('key', 'saved');
  run(cluster, blocksOf('Save')[0]);
  run(cluster, blocksOf('Scheduled backups')[0]);
  expect(readdirSync(join(cluster.folder, 'backups'))).toHaveLength(1);
  const lost = await cluster.client().put('key', 'lost');

  await cluster.kill(...names);
  const [giveUp, restore] = blocksOf('Restore');
  run(cluster, giveUp);
  for (const name of names) run(cluster, restore, name);
  await cluster.startAll();
  expect((await cluster.client().get('key')).text).toBe('saved');
  const restored = await cluster.client().put('key', 'restored');
  expect(restored.revision).toBeGreaterThan(lost.revision);

  await cluster.kill(...names);
  run(cluster, blocksOf('Start over')[0]);
  await cluster.startAll();
  expect(await cluster.client().get('key')).toBeUndefined();
  expect((await cluster.client().put('key', 'new')).revision).toBeGreaterThan(restored.revision);
});

test('a survivor is inspected and forced, and the others join it', async () => {
  const cluster = await startCluster();
  await cluster.client().put('key', 'kept');
  await cluster.complete();
  await cluster.kill('a');
  await cluster.wipe('b', 'c');
  const [inspect, force] = blocksOf('When a majority is lost');
  expect(run(cluster, inspect)).toMatch(/index \d+.*term \d+|term \d+.*index \d+/);
  // The fixture gives the first three flags.
  cluster.start('a', force.trim().split(' ').slice(4));
  for (const name of ['b', 'c']) cluster.start(name);
  await cluster.complete();
  expect((await cluster.client().get('key')).text).toBe('kept');
});
