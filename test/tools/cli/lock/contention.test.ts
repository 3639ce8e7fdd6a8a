/**
 * Twenty `leasectl lock` processes compete for one lock while holders and members fail. Their grandchildren append the
 * fencing token to a shared log, so a token that follows a greater one is an overlap. LOCK_ROUNDS repeats the list of
 * faults.
 * @module-tag extended
 * @module-tag posix
 */
import { writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { until, useCluster } from './harness.ts';

const host = useCluster(3);
const rounds = Number(process.env.LOCK_ROUNDS ?? 1);

const worker = `trap '' TERM HUP INT QUIT
echo $LEASEHOLD_LOCK_TOKEN >> log; echo started
while [ ! -e finish-$1 ] && echo $LEASEHOLD_LOCK_TOKEN >> log; do sleep 0.02; done`;
const job = `sh -c "sh worker $1; true" & (sh worker $1 &); wait`;

const finish = ({ id }) => writeFileSync(host.path(`finish-${id}`), '');
const signal = (name) => (holder) => holder.run.child.kill(name);

/** Kills members, applies `fault` to the holder, and restarts them once its processes have exited. */
async function withMembersDown(members, holder, fault) {
  await Promise.all(members.map((member) => member.stop('SIGKILL')));
  fault?.(holder);
  await holder.run.closed;
  for (const member of members) member.start();
  await host.cluster.ready(60_000);
}

const faults = [
  finish,
  ...['SIGTERM', 'SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGKILL', 'SIGSTOP'].map(signal),
  ({ proxies }) => proxies.map((proxy) => proxy.stall()),
  async (holder) => withMembersDown([await host.cluster.leader()], holder, signal('SIGTERM')),
  (holder) => withMembersDown(host.cluster.members.slice(1), holder),
  finish,
];

test('twenty contenders never overlap', { timeout: rounds * 240_000 }, async () => {
  writeFileSync(host.path('worker'), worker);
  writeFileSync(host.path('job'), job);
  const all = [];
  const active = () => all.filter(({ run, hadTurn }) => !hadTurn && run.child.exitCode === null);
  const nextHolder = async () => {
    while (active().length < 20) {
      const { proxies, endpoints } = await host.proxies();
      const id = all.length;
      const run = host.lock(['contended', '--ttl=4', '--grace=200ms', '--', 'sh', 'job', String(id)], endpoints);
      all.push({ id, run, proxies });
      // Starting all at once would starve the holder of CPU time.
      await until(() => proxies.some(({ accepted }) => accepted > 0));
    }
    return active().find(({ run }) => run.out.includes('started\nstarted'));
  };
  for (const fault of Array(rounds).fill(faults).flat()) {
    const holder = await until(nextHolder, 120_000);
    for (const { run } of all) run.child.kill('SIGCONT');
    holder.hadTurn = true;
    await fault(holder);
  }
  for (const { run } of all) run.child.kill('SIGTERM');
  await Promise.all(all.map(({ run }) => run.closed));
  const tokens = host.read('log').trim().split('\n').map(Number);
  expect(tokens.filter((token, at) => token < tokens[at - 1])).toEqual([]);
  expect(new Set(tokens).size).toBeGreaterThanOrEqual(rounds * faults.length);
});
