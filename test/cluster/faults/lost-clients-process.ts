/**
 * Makes four clients in separate network namespaces lose their leases: one is paused, one is partitioned, one is
 * killed, and one knows only the leader, which is killed. Prints the output of `leasectl why` for each as a JSON array.
 * Runs under `cluster/launcher/namespaces.sh`.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { Client } from '../../../src/client/client.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';

type Holder = Awaited<ReturnType<typeof startHolder>>;

const program = fileURLToPath(new URL('../../../dist/bin/leasectl.js', import.meta.url));
const ip = (...args: string[]): void => void execFileSync('ip', args, { stdio: 'pipe' });

/** Adds a network namespace with the address 10.0.0.`hostNumber`. */
function addHost(name: string, hostNumber: number): void {
  ip('netns', 'add', name);
  ip('link', 'add', name, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name);
  ip('link', 'set', name, 'master', 'lan', 'up');
  ip('-n', name, 'addr', 'add', `10.0.0.${hostNumber}/24`, 'dev', 'eth0');
  ip('-n', name, 'link', 'set', 'eth0', 'up');
}

/**
 * Starts a process in that namespace that takes a lock through `member` with a 3 s lease. Resolves once it holds the
 * lock.
 */
async function startHolder(
  scenario: string,
  member: MemberProcess,
): Promise<{ readonly child: ChildProcess; readonly lease: string }> {
  const args = ['netns', 'exec', scenario, process.execPath, program, `--endpoints=${member.endpoint}`];
  const child = spawn('ip', [...args, 'lock', '--ttl=3', `lock/${scenario}`], { stdio: ['ignore', 'pipe', 'inherit'] });
  const [key] = (await once(child.stdout as NonNullable<typeof child.stdout>, 'data')) as [Buffer];
  return { child, lease: key.toString().trim().split('/').at(-1) ?? '' };
}

const cluster = await ProcessCluster.start({ proxied: false });
const children: ChildProcess[] = [];
try {
  await cluster.ready(60_000);
  const leader = await cluster.leader();
  const [follower, other] = cluster.members.filter((member) => member !== leader) as [MemberProcess, MemberProcess];
  const scenarios = ['stopped', 'cut', 'ended', 'leader'] as const;
  for (const [at, scenario] of scenarios.entries()) addHost(scenario, 10 + at);
  const holders = await Promise.all(
    scenarios.map(async (scenario) => {
      const holder = await startHolder(scenario, scenario === 'leader' ? leader : follower);
      children.push(holder.child);
      return holder;
    }),
  );
  const [stopped, , ended] = holders as [Holder, Holder, Holder];
  const client = new Client({ endpoints: [follower.endpoint, other.endpoint] });
  const endpoints = `--endpoints=${follower.endpoint},${other.endpoint}`;
  const why = async ({ lease }: Holder): Promise<string> => (await runLeasectl([endpoints, 'why', lease])).out;
  stopped.child.kill('SIGSTOP');
  ended.child.kill('SIGKILL');
  execFileSync('tc', ['qdisc', 'replace', 'dev', 'cut', 'root', 'blackhole']);
  leader.signal('SIGKILL');
  while ((await client.count({ prefix: 'lock/' }, { withLocks: true })) > 0) await pause(50);
  process.stdout.write(JSON.stringify(await Promise.all(holders.map(why))));
  await client.close();
} finally {
  for (const child of children) child.kill('SIGKILL');
  await cluster.stop();
}
