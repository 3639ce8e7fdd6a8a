/** The faults of members that both chaos commands share. Each lasts until `during` settles. */
import type { ProcessCluster } from '../launcher/cluster.ts';
import type { MemberProcess } from '../launcher/member-process.ts';

type During = () => Promise<unknown>;

/** See `MemberProcess.start` for `faultEnv`. */
export async function whileKilled(
  members: readonly MemberProcess[],
  during: During,
  faultEnv?: Readonly<Record<string, string>>,
): Promise<void> {
  await Promise.all(members.map((member) => member.stop('SIGKILL')));
  await during();
  for (const member of members) member.start(faultEnv);
}

export async function whilePaused(member: MemberProcess, during: During): Promise<void> {
  member.signal('SIGSTOP');
  await during().finally(() => member.signal('SIGCONT'));
}

/** Its client port stays open. With `silent`, its peer links drop all data; otherwise they are reset. */
export async function whileIsolated(
  cluster: ProcessCluster,
  member: MemberProcess,
  silent: boolean,
  during: During,
): Promise<void> {
  cluster.cutPeers(member.name, silent);
  await during().finally(() => cluster.heal());
}

/** `roundTripMs` is called once for each pair of members. */
export async function whileSlow(cluster: ProcessCluster, roundTripMs: () => number, during: During): Promise<void> {
  cluster.addPeerLatency(roundTripMs);
  await during().finally(() => cluster.heal());
}
