/** Faults of one member. They act on packets, system calls and processes, so they treat leasehold and etcd alike. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { MemberSpec } from '../../cluster/launcher/layout.ts';
import { inNamespace, memberAddress } from '../../cluster/launcher/namespaces.ts';
import { cpuSeconds } from '../bench/process-stats.ts';

export interface Member extends Omit<MemberSpec, 'knownPeerPort'> {
  readonly pid: number;
}

/** What a fault was observed to do. A count of zero means that it had no effect. */
export interface Effect {
  readonly count: number;
  readonly unit: string;
}

/**
 * Starts a fault that lasts until the row ends, and returns a function that measures it. If a peer is the leader, it
 * comes last.
 */
export type Fault = (target: Member, peers: readonly Member[]) => () => Effect;

/** The packets from one member to another that match an nftables expression. */
type Packets = readonly [from: Member, to: Member, match?: string];

/** Drops packets at the receiver, so that the sender's kernel reports no error. */
export function drop(select: (target: Member, peer: Member) => readonly Packets[], peerCount = 2): Fault {
  return (target, peers) => {
    for (const member of [target, ...peers]) {
      nft(member, 'add table ip matrix; add chain ip matrix input { type filter hook input priority 0; }');
    }
    for (const [from, to, match = ''] of peers.slice(0, peerCount).flatMap((peer) => select(target, peer))) {
      nft(to, `add rule ip matrix input ip saddr ${memberAddress(from.name)} ${match} counter drop`);
    }
    return () => {
      const counters = [target, ...peers].flatMap((member) => [
        ...nft(member, 'list ruleset').matchAll(/packets (\d+)/g),
      ]);
      return { count: counters.reduce((sum, [, packets]) => sum + Number(packets), 0), unit: 'packets dropped' };
    };
  };
}

export function between(a: Member, b: Member, match = ''): readonly Packets[] {
  return [
    [a, b, match],
    [b, a, match],
  ];
}

/** Both directions of the TCP connections that `dialer` opens to `listener`. */
export function connections(dialer: Member, listener: Member): readonly Packets[] {
  return [
    [dialer, listener, `tcp dport ${listener.peerPort}`],
    [listener, dialer, `tcp sport ${listener.peerPort}`],
  ];
}

function nft(member: Member, command: string): string {
  return run(inNamespace(member.name, ['nft', command]));
}

function run([program = '', ...args]: readonly string[]): string {
  return execFileSync(program, args, { encoding: 'utf8' });
}

/** Limits all of a member's peer traffic in each direction, behind a buffer of 100 ms. Clients are not limited. */
export function limitBandwidth(megabits: number): Fault {
  const members = `${memberAddress('n0')}/30`;
  return ({ name }) => {
    const ends = [
      { tc: ['tc'], device: name },
      { tc: inNamespace(name, ['tc']), device: 'eth0' },
    ];
    for (const { tc, device } of ends) {
      const commands = [
        `qdisc add dev ${device} root handle 1: htb`,
        `class add dev ${device} parent 1: classid 1:1 htb rate ${megabits}mbit quantum 1514`,
        `qdisc add dev ${device} parent 1:1 tbf rate ${megabits}mbit burst 16kb latency 100ms`,
        `filter add dev ${device} parent 1: protocol ip u32 match ip src ${members} match ip dst ${members} flowid 1:1`,
      ];
      for (const command of commands) run([...tc, ...command.split(' ')]);
    }
    return () => {
      const delays = ends.map(({ tc, device }) =>
        Number(/overlimits (\d+)/.exec(run([...tc, '-s', 'class', 'show', 'dev', device, 'classid', '1:1']))?.[1]),
      );
      return { count: delays.reduce((sum, count) => sum + count), unit: 'packets delayed' };
    };
  };
}

export const kill: Fault = ({ pid }) => {
  process.kill(pid, 'SIGKILL');
  return () => ({ count: Number(statusField(pid, 'State') === undefined), unit: 'process killed' });
};

export const freeze: Fault = ({ pid }) => {
  process.kill(pid, 'SIGSTOP');
  return () => ({ count: Number(isStopped(pid)), unit: 'process stopped' });
};

/** The member must run under `go/disk.go`. */
export const delaySyncs: Fault = ({ pid, logFile }) => {
  process.kill(pid, 'SIGUSR1');
  return () => ({
    count: readFileSync(logFile, 'utf8').split('matrix: delaying a sync').length - 1,
    unit: 'syncs delayed',
  });
};

/**
 * Lets the member run on one core for 10 ms of every 100. A cgroup quota would not slow down a nearly idle member. It
 * gets the highest priority, because other processes on that core would otherwise take nearly all of its 10 ms.
 */
export const throttle: Fault = ({ pid }) => {
  const core = statusField(pid, 'Cpus_allowed_list') ?? '0';
  execFileSync('taskset', ['--all-tasks', '--cpu-list', '--pid', core, String(pid)]);
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    setPriority(Number(thread), constants.priority.PRIORITY_HIGHEST);
  }
  const cpuSecondsBefore = cpuSeconds([pid]);
  let pauses = 0;
  const cycle = async (): Promise<void> => {
    for (;;) {
      process.kill(pid, 'SIGSTOP');
      await sleep(90);
      if (isStopped(pid)) pauses++;
      process.kill(pid, 'SIGCONT');
      await sleep(10);
    }
  };
  // Signalling fails once the member has exited.
  cycle().catch(() => {});
  return () => {
    const usedMs = Math.round(1_000 * (cpuSeconds([pid]) - cpuSecondsBefore));
    return { count: pauses, unit: `pauses of 90 ms, ${usedMs} ms of CPU time` };
  };
};

function isStopped(pid: number): boolean {
  return statusField(pid, 'State') === 'T';
}

/** The first word of a field in `/proc/PID/status`; undefined if the process has exited. */
function statusField(pid: number, name: string): string | undefined {
  try {
    return new RegExp(`^${name}:\\s+(\\w+)`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
  } catch {
    return undefined;
  }
}
