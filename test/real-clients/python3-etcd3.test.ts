/**
 * Runs a program on Debian's unmodified python3-etcd3 0.12 against three-member clusters of leasehold and etcd, and
 * compares its output. Skipped if the packages are missing.
 * @module-tag slow
 */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { Target } from '../support/etcd-cluster.ts';
import { checkPackages, debian, startBoth } from './targets.ts';

const { 'etcd-server': etcd, 'python3-etcd3': python } = debian;
const skipReason = checkPackages({ 'etcd-server': etcd, 'python3-etcd3': python });
const program = fileURLToPath(new URL('python/acceptance.py', import.meta.url));

let targets: Awaited<ReturnType<typeof startBoth>> | undefined;

beforeAll(async () => {
  if (skipReason === undefined) targets = await startBoth();
});

afterAll(async () => {
  await targets?.ours.stop();
  await targets?.etcd.stop();
});

beforeEach(({ skip }) => {
  if (skipReason !== undefined) skip(skipReason);
});

/** Runs a scenario against one member and returns its output. */
function transcript(target: Target, member: number, scenario: string): Promise<string[]> {
  return new Promise((resolve, reject) => {
    const endpoint = target.endpoints[member] as string;
    const child = spawn('/usr/bin/python3', [program, endpoint, 'py', scenario]);
    let out = '';
    let err = '';
    child.stdout.on('data', (chunk: Buffer) => {
      out += chunk.toString();
    });
    child.stderr.on('data', (chunk: Buffer) => {
      err += chunk.toString();
    });
    const killTimer = setTimeout(() => child.kill('SIGKILL'), 60_000);
    child.on('error', reject);
    child.on('close', (code, signal) => {
      clearTimeout(killTimer);
      if (code === 0) resolve(out.trimEnd().split('\n'));
      else reject(new Error(`${endpoint}: exit ${code ?? signal}\n${out}${err}`));
    });
  });
}

const scenarios = ['kv', 'txn', 'nested', 'lease', 'watch', 'lock', 'members', 'compaction', 'maintenance'] as const;

test.each(scenarios.map((name, i) => [name, i % 3] as const))('%s, through member %i', async (scenario, member) => {
  const { ours, etcd: theirs } = targets as NonNullable<typeof targets>;
  const [one, other] = await Promise.all([transcript(ours, member, scenario), transcript(theirs, member, scenario)]);
  expect(one).toEqual(other);
  expect(one.join('')).not.toBe('');
});
