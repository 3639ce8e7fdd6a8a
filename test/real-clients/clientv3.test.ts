/**
 * Runs a Go program on Debian's unmodified clientv3 3.4 against three-member clusters of leasehold and etcd, and
 * compares its output. It covers sessions, mutexes, elections, watch failover, keep-alives and transactions. Skipped if
 * Go or the packages are missing.
 * @module-tag slow
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { Target } from '../support/etcd-cluster.ts';
import { tempDir } from '../support/temp.ts';
import { buildWithDebian } from './debian-go.ts';
import { checkPackages, debian, startBoth } from './targets.ts';

const { 'etcd-server': etcd, 'golang-go': go, 'golang-etcd-server-dev': sources } = debian;
const skipReason = checkPackages({ 'etcd-server': etcd, 'golang-go': go, 'golang-etcd-server-dev': sources });

let folder = '';
let targets: Awaited<ReturnType<typeof startBoth>> | undefined;

beforeAll(async () => {
  if (skipReason !== undefined) return;
  folder = tempDir('clientv3-');
  buildWithDebian(new URL('go', import.meta.url), 'acceptance', join(folder, 'acceptance'));
  targets = await startBoth();
}, 240_000);

afterAll(async () => {
  await targets?.ours.stop();
  await targets?.etcd.stop();
});

beforeEach(({ skip }) => {
  if (skipReason !== undefined) skip(skipReason);
});

/** Returns the output, grouped by scenario. The program can request one of the `actions` by printing its name. */
function transcript(
  target: Target,
  scenarios: readonly string[],
  actions: Readonly<Record<string, () => Promise<void>>> = {},
): Promise<string[]> {
  return new Promise((resolve, reject) => {
    const program = spawn(join(folder, 'acceptance'), [target.endpoints.join(','), 'go', ...scenarios]);
    let out = '';
    let err = '';
    let handled = 0;
    program.stdout.on('data', (chunk: Buffer) => {
      out += chunk.toString();
      const requests = [...out.matchAll(/^\S+\? (.*)\n/gm)].map(([, request = '']) => request);
      for (const request of requests.slice(handled)) {
        handled++;
        const action = actions[request];
        if (action === undefined) reject(new Error(`unknown action: ${request}`));
        else action().then(() => program.stdin.write('done\n'), reject);
      }
    });
    program.stderr.on('data', (chunk: Buffer) => {
      err += chunk.toString();
    });
    const killTimer = setTimeout(() => program.kill('SIGKILL'), 120_000);
    program.on('error', reject);
    program.on('close', (code, signal) => {
      clearTimeout(killTimer);
      if (code !== 0) reject(new Error(`${target.endpoints[0]}: exit ${code ?? signal}\n${out}${err}`));
      const lines = out.split('\n').filter((line) => line !== '' && !/^\S+\? /.test(line));
      resolve(scenarios.flatMap((name) => lines.filter((line) => line.startsWith(`${name}: `))));
    });
  });
}

const both = async (run: (target: Target) => Promise<string[]>): Promise<readonly [string[], string[]]> => {
  const { ours, etcd } = targets as NonNullable<typeof targets>;
  return await Promise.all([run(ours), run(etcd)]);
};

test.each(['txn', 'kubernetes', 'watch'])(
  '%s: the output is identical, including revisions',
  async (scenario) => {
    const [ours, theirs] = await both((target) => transcript(target, [scenario]));
    expect(ours).toEqual(theirs);
    expect(ours.length).toBeGreaterThan(5);
  },
  150_000,
);

test('a txn that fails on a nested read has no effect on any member', async () => {
  const error = 'etcdserver: mvcc: required revision is a future revision';
  expect(await transcript((targets as NonNullable<typeof targets>).ours, ['rejectedRead'])).toEqual(
    [0, 1, 2].flatMap((i) => [`rejectedRead: member ${i}: ${error}`, `rejectedRead: member ${i}: a=1 v1`]),
  );
});

test('sessions, mutexes, elections, leases, keep-alive channels, software transactions, 2,000 KeepAliveOnce', async () => {
  const scenarios = ['stm', 'leases', 'keepAliveOnce', 'channels', 'session', 'mutex', 'election'];
  const [ours, theirs] = await both((target) => transcript(target, scenarios));
  expect(ours).toEqual(theirs);
  for (const name of scenarios) expect(ours.filter((line) => line.startsWith(`${name}: `))).not.toEqual([]);
  expect(ours).toContain('keepAliveOnce: 2000 calls');
  expect(ours).toContain('leases: keep-alive of a revoked lease: etcdserver: requested lease not found');
  expect(ours).toContain('leases: the channel of a revoked lease is open: false');
  expect(ours).toContain('channels: ten TTLs later: unread=x');
  expect(ours).toContain('channels: after Close a keep-alive has halted: true');
  expect(ours).toContain('mutex: 30 acquisitions, at most 1 at a time; remaining: ""');
  expect(ours).toContain('stm: final balances: account0=100 account1=100 account2=100 account3=100');
}, 150_000);

test('a watch resumes when its member is killed', async () => {
  const [ours, theirs] = await both((target) =>
    transcript(target, ['resume'], {
      'kill the first member': () => target.kill(0),
      'restart the first member': () => target.restart(0),
    }),
  );
  expect(ours).toEqual(theirs);
  expect(ours).toEqual(['resume: 400 values seen, all in order']);
}, 150_000);

test('without a leader, a require-leader keep-alive ends, and an ordinary one resumes later', async () => {
  const [ours, theirs] = await both((target) =>
    transcript(target, ['requireLeader'], {
      'kill the other members': async () => {
        await target.kill(1);
        await target.kill(2);
      },
      'restart the other members': async () => {
        // Restart both together, because a member is not ready without a quorum.
        await Promise.all([target.restart(1), target.restart(2)]);
      },
    }),
  );
  expect(ours).toEqual(theirs);
  expect(ours).toEqual([
    'requireLeader: the require-leader keep-alive ends',
    'requireLeader: the ordinary keep-alive resumes',
  ]);
}, 150_000);
