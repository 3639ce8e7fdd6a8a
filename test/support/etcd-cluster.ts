/** A real etcd cluster for comparison tests, on free ports and in a temporary directory. */

import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../cluster/launcher/member-process.ts';
import { anyEtcd } from './etcd-programs.ts';

const startTimeoutMs = 30_000;

/** A leasehold or etcd cluster, as the client compatibility tests see it. */
export interface Target {
  readonly endpoints: readonly string[];
  kill(member: number): Promise<void>;
  /** Pauses a member with SIGSTOP. Its connections stay open. */
  freeze(member: number): void;
  thaw(member: number): void;
  /** Starts a killed member again; resolves when it serves. */
  restart(member: number): Promise<void>;
  stop(): Promise<void>;
}

/** `ready` waits for a restarted member. */
export function asTarget(
  cluster: ProcessCluster,
  ready: (member: MemberProcess) => Promise<void>,
): Target & { readonly cluster: ProcessCluster } {
  const member = (i: number): MemberProcess => cluster.members[i] as MemberProcess;
  return {
    cluster,
    endpoints: cluster.endpoints,
    kill: (i) => member(i).stop('SIGKILL'),
    freeze: (i) => member(i).signal('SIGSTOP'),
    thaw: (i) => member(i).signal('SIGCONT'),
    restart: (i) => {
      member(i).start();
      return ready(member(i));
    },
    stop: () => cluster.stop(),
  };
}

/** Resolves when all members serve. */
export async function startEtcd(flags: readonly string[] = [], members = 3): Promise<ReturnType<typeof asTarget>> {
  const cluster = await ProcessCluster.start({
    command: [process.env['BENCH_ETCD'] || anyEtcd || 'etcd'],
    flags,
    members,
    proxied: false,
  });
  try {
    await cluster.healthy(startTimeoutMs);
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return asTarget(cluster, (member) => member.ready(startTimeoutMs, 'health'));
}
