/**
 * A profile sets the duration, cluster size, faults and workload from which a seed generates one run. A run of the
 * default profile, `usual`, has at least 60 s of faults, 3,000 client operations and 20 faults.
 */
import { type FaultKind, faultKinds } from '../faults/kinds.ts';

export interface Profile {
  readonly members: readonly number[];
  /** Choices for the initial number of members. The other machines are spares. By default there are no spares. */
  readonly voters?: readonly number[];
  readonly clients: number;
  readonly faultsMs: number;
  readonly opsPerSecond: number;
  /** The fault kinds to choose from. */
  readonly faults: readonly FaultKind[];
  /** Chance that a run has each kind (swarm testing). */
  readonly kindChance: number;
  /** Choices for the mean interval between faults. */
  readonly faultEveryMs: readonly number[];
  /** The mean interval between user or role changes. By default there are no users. */
  readonly authChangeEveryMs?: number;
  /** The mean interval between revision bumps, after one at the start. By default there are none. */
  readonly bumpEveryMs?: number;
  readonly ttls: 'mixed' | 'long';
  /** The maximum level of background noise, from 0 to 1. */
  readonly noise: number;
  /** Whether each member has a link delay and a disk delay of its own. Clients are near all members. */
  readonly hasUnequalDelays?: boolean;
  readonly clockRateOff: number;
  /** Choices for the number of entries that are retained after a backend write. */
  readonly logTails?: readonly number[];
  /** Share of operations on leases, 0 … 1; the rest is on keys. */
  readonly leaseShare: number;
  /** The mean interval between additional operations on leases that txns create. By default there are none. */
  readonly leasedEveryMs?: number;
  /** As in `FaultPlan`. With sessions, `generateDegradedFaults` supplies the faults. */
  readonly sessions?: number;
}

const network: readonly FaultKind[] = faultKinds.slice(0, faultKinds.indexOf('suspend'));
const hosts: readonly FaultKind[] = faultKinds.slice(faultKinds.indexOf('suspend'), faultKinds.indexOf('slowDisk'));
const disks: readonly FaultKind[] = faultKinds.slice(faultKinds.indexOf('slowDisk'), faultKinds.indexOf('stateFlip'));

const usual: Profile = {
  members: [3, 3, 3, 5],
  clients: 6,
  faultsMs: 60_000,
  opsPerSecond: 52,
  faults: [...network, ...hosts, ...disks],
  kindChance: 0.5,
  faultEveryMs: [900, 1_500, 2_000],
  ttls: 'mixed',
  noise: 1,
  clockRateOff: 1 / 500,
  leaseShare: 0.4,
};

const leaseFaults: Profile['faults'] = [
  'peersCut',
  'isolate',
  'transfer',
  'stall',
  'suspend',
  'crash',
  'deaf',
  'mute',
  'rateStep',
  'slow',
  'diskStall',
];
/** Long leases over many leaders: checkpoints, clears, promotions. */
const leases: Profile = {
  ...usual,
  faultsMs: 120_000,
  opsPerSecond: 26,
  faults: leaseFaults,
  kindChance: 0.7,
  faultEveryMs: [2_000, 4_000],
  ttls: 'long',
  leaseShare: 0.7,
};

export const profiles: Readonly<Record<string, Profile>> = {
  usual,
  leases,
  /** Like `leases`, with lease freezes. */
  frozen: { ...leases, faultsMs: 60_000, faults: [...leaseFaults, 'freeze'], kindChance: 1, leasedEveryMs: 300 },
  /** Members apply slowly, so renewals overtake committed entries. */
  backlog: {
    ...leases,
    faultsMs: 60_000,
    faults: ['slowApply', 'slowApply', 'slowApply', 'peersCut', 'transfer', 'crash', 'diskStall', 'slow'],
    kindChance: 1,
    faultEveryMs: [900, 1_500],
    ttls: 'mixed',
    leasedEveryMs: 300,
  },
  partitions: { ...usual, members: [3, 5], faults: network, kindChance: 0.6, faultEveryMs: [700, 1_200] },
  disks: {
    ...usual,
    faults: [
      ...disks,
      'crash',
      'powerLoss',
      'crashInWrite',
      'crashAtRollover',
      'crashInImage',
      'crashInInstall',
      'isolate',
    ],
    kindChance: 0.7,
  },
  /** Little log is retained and members fall behind, so snapshots are frequent. */
  snapshots: {
    ...usual,
    faults: [
      'isolate',
      'peersCut',
      'deaf',
      'clog',
      'crash',
      'crashInInstall',
      'crashTwice',
      'streamCut',
      'powerLoss',
      'imageUnreadable',
      'imageLostSuffix',
      'diskStall',
      'stall',
    ],
    kindChance: 0.7,
    logTails: [5, 20],
  },
  /** Bit flips in memory, combined with crashes and partitions. */
  states: {
    ...usual,
    faults: [
      'stateFlip',
      'crash',
      'crashInInstall',
      'crashInImage',
      'isolate',
      'peersCut',
      'halves',
      'lossy',
      'transfer',
      'stall',
      'streamCut',
      'powerLoss',
      'imageWrong',
      'diskFull',
    ],
    kindChance: 0.7,
    logTails: [5, 20, 10_000],
  },
  /** Clocks that freeze and jump, and paused processes. */
  stalls: {
    ...usual,
    faults: [
      'suspend',
      'stall',
      'stutter',
      'wallJump',
      'rateStep',
      'diskStall',
      'slow',
      'clog',
      'transfer',
      'peersCut',
    ],
    kindChance: 0.8,
  },
  /** Unlimited disk damage. The cluster may halt, but must never return a wrong response. */
  scorched: { ...usual, faults: [...disks, ...hosts, 'isolate', 'halves'], faultEveryMs: [1_000, 1_500] },
  /** Clock rates deviate by up to 10 %. All invariants except L1 must hold. */
  'clocks-out-of-spec': { ...usual, clockRateOff: 0.1 },
  quiet: { ...usual, faults: [], noise: 0 },
  /** Figure 8 of the Raft paper and similar cases: five members with frequent leader changes. */
  figure8: {
    ...usual,
    members: [5],
    faults: [
      'isolate',
      'peersCut',
      'mute',
      'crash',
      'crashInWrite',
      'crashAfterSync',
      'transfer',
      'halves',
      'cutPair',
      'ring',
    ],
    kindChance: 0.8,
    faultEveryMs: [400, 700],
    leaseShare: 0.2,
  },
  /** Members are added, removed and replaced. */
  members: {
    ...usual,
    members: [7],
    voters: [3, 3, 4, 5],
    faults: [
      'addMember',
      'removeMember',
      'replaceMember',
      'changeTwice',
      'moveMember',
      'joinerCrash',
      'joinerEmpty',
      'voterEmpty',
      'isolate',
      'peersCut',
      'halves',
      'crash',
      'crashInWrite',
      'crashInInstall',
      'transfer',
      'stall',
      'lossy',
      'powerLoss',
    ],
    kindChance: 0.8,
    logTails: [5, 20, 10_000],
  },
  /**
   * Members at unequal distances and with unequal disks, so that a follower often commits long before its leader.
   * Members also change.
   */
  zones: {
    ...usual,
    members: [5],
    voters: [3, 3, 3, 4],
    hasUnequalDelays: true,
    faultsMs: 20_000,
    faults: [
      'addMember',
      'removeMember',
      'replaceMember',
      'peersCut',
      'cutLink',
      'deaf',
      'clog',
      'crash',
      'crashInWrite',
      'powerLoss',
      'diskStall',
      'transfer',
    ],
    kindChance: 0.7,
    leasedEveryMs: 200,
    logTails: [20, 10_000],
  },
  /** Adds authentication with changing permissions. */
  users: { ...usual, authChangeEveryMs: 1_500, leasedEveryMs: 300, logTails: [5, 20, 400, 10_000] },
  /** A new cluster, with leasehold's extensions to etcd enabled. */
  beyond: { ...usual, leaseShare: 0.5, leasedEveryMs: 100 },
  /**
   * A restored or migrated cluster, whose revisions have up to 16 digits. Further bumps occur under load and faults.
   */
  restored: { ...usual, bumpEveryMs: 10_000, leasedEveryMs: 300, logTails: [5, 20, 400, 10_000] },
  /**
   * One member at a time has a faulty disk, faulty links or too little CPU, and stock clients must keep their leases.
   */
  degraded: { ...usual, sessions: 30, faults: [], faultsMs: 16_000, opsPerSecond: 6, noise: 0 },
  /** A single-member cluster. */
  alone: {
    ...usual,
    members: [1],
    faults: [...hosts, 'slowDisk', 'diskStall', 'diskError', 'diskFull', 'imageError', 'clientsCut', 'lossy', 'clog'],
  },
};

/** Throws if the name is unknown. */
export function getProfile(name: string): Profile {
  const profile = profiles[name];
  if (profile === undefined) throw new Error(`no profile "${name}"; there are ${Object.keys(profiles).join(', ')}`);
  return profile;
}
