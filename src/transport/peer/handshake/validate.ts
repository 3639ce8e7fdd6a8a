/**
 * Validates the other side's hello before anything else is read, and decides which rejections are final. It detects
 * data directories that are stale, emptied or from another cluster.
 * Invariants: S6 (wrong data directories are rejected).
 *
 * A member that runs on an old copy of its directory, or an empty one, has forgotten votes and acknowledgements. To
 * detect that, each start (*boot*) increments a counter in the directory and draws a random *token*. The hello has
 * both, and the tokens of recent boots. Peers record the highest boot of each member with its token; see `checkBoot`.
 */
import { releaseOfDataFormat } from '../../../base/data-format.ts';
import type { MemberId } from '../../../core/raft/entry.ts';
import type { Hello, PeerInfo } from './hello.ts';
import { newRejection, type Rejection, type RejectionReason } from './rejection.ts';

/** The boot of a currently connected member. */
export interface ConnectedBoot {
  readonly boot: number;
  readonly token: bigint;
  /** Its remote address, `host:port`. */
  readonly address: string;
}

/** The local state against which a hello is validated. */
export interface HandshakeContext {
  /** 0 for a newcomer, which only responds to inquiries. */
  readonly clusterId: bigint;
  /** With a cluster file, every process that completes the TLS handshake belongs to this cluster. */
  readonly hasClusterFile?: boolean;
  readonly self: MemberId;
  /** How often this member has started. It is 0 while it has no data and only exchanges boot queries (`ask`). */
  readonly boot: number;
  readonly token: bigint;
  readonly earlierTokens?: Hello['earlierTokens'];
  /** Highest data format in our data directory; it can rise at runtime. */
  readonly dataFormat: number;
  /** The values to send in a hello. */
  readonly info: PeerInfo;
  isMember(member: MemberId): boolean;
  /** The IDs of the clusters that this one has replaced by `--force-new-cluster`. */
  readonly formerClusters?: (() => readonly bigint[]) | undefined;
  /** The highest boot seen of the member; 0 if none. */
  highestBoot(member: MemberId): number;
  /** Compares a boot with the newest one seen. The same number with another token is `older`. */
  compareBoot(member: MemberId, boot: number, token: bigint): BootVerdict;
  /** The member's boot if it is connected and responsive. */
  connectedBoot(member: MemberId): ConnectedBoot | undefined;
  /** The URL at which this process last reached the member, for messages. */
  reachedUrl?(member: MemberId): string | undefined;
}

/** `older` means that the member runs on a stale copy of its data directory. */
export type BootVerdict = 'new' | 'same' | 'older';

/**
 * Whether a rejection must stop this member, because it was removed or could contradict its earlier votes and
 * acknowledgements. Other rejections never stop a member with data, because the rejecting side may be the misconfigured
 * one. `emptyReturn` says that this member has lost its data. An emptied directory has boot 0, and 1 after its first
 * start, so a member with a higher `boot` knows that this is untrue, whatever the sender says.
 */
export function isFinalReason(reason: RejectionReason, boot: number): boolean {
  return reason === 'staleBoot' || reason === 'removed' || (reason === 'emptyReturn' && boot <= 1);
}

/** Validates a dialer's hello. If it returns undefined, the dialer is accepted once its boot is recorded. */
export function checkDialer(hello: Hello, local: HandshakeContext): Rejection | undefined {
  if (local.clusterId === 0n) return newRejection('wrongTarget', 'the process at this address has no data yet');
  if (hello.clusterId !== local.clusterId && local.formerClusters?.().includes(hello.clusterId) === true) {
    const cause = `cluster ${hex(local.clusterId)} has taken its place, by --force-new-cluster`;
    return newRejection('removed', `cluster ${hex(hello.clusterId)} was given up: ${cause}`);
  }
  const mismatch = checkIdentity(hello, local);
  if (mismatch !== undefined) return mismatch;
  // A member without data asks whether we have seen it before. It has no boot to check.
  if (hello.purpose === 'ask' && hello.boot === 0) return undefined;
  if (local.boot === 0) return newRejection('notReady', `member ${hex(local.self)} has not started yet`);
  return checkBoot(hello, local);
}

/** Validates the hello with which the dialed member responded to `localHello`. */
export function checkAcceptor(hello: Hello, localHello: Hello, local: HandshakeContext): Rejection | undefined {
  const mismatch = checkIdentity(hello, local);
  if (mismatch !== undefined) return mismatch;
  if (hello.member !== localHello.target) {
    return newRejection('wrongTarget', `dialed member ${hex(localHello.target)} but ${hex(hello.member)} answered`);
  }
  if (hello.purpose !== localHello.purpose) return newRejection('malformed', 'the answer is for another purpose');
  // A member answers boot queries even before it has a boot, and the dialer records nothing.
  return localHello.purpose === 'ask' ? undefined : checkBoot(hello, local);
}

/** Checks that the hello of either side comes from another member of this cluster, and is meant for this member. */
function checkIdentity(hello: Hello, local: HandshakeContext): Rejection | undefined {
  if (hello.clusterId !== local.clusterId) {
    const theirs = `member ${hex(hello.member)} is of cluster ${hex(hello.clusterId)}`;
    const ours = `member ${hex(local.self)} of cluster ${hex(local.clusterId)}`;
    const remedy =
      local.hasClusterFile === true
        ? 'keep both directories, and see docs/BACKUPS.md#when-a-majority-is-lost'
        : 'stop the one that does not belong there, or correct its peer URL or --initial-cluster-token';
    return newRejection('clusterMismatch', `cluster id mismatch: ${theirs}, ${ours}; ${remedy}`);
  }
  if (hello.member === local.self) return newRejection('selfDial', `member ${hex(local.self)} talks to itself`);
  if (hello.target !== local.self) return rejectWrongTarget(hello, local);
  return checkMember(hello, local) ?? checkFormat(hello, local);
}

/**
 * The sender expected another member here. A sender that was removed long ago may know only members that have been
 * replaced, so it is told of its removal instead. It would believe that only from a cluster file's certificate.
 */
function rejectWrongTarget(hello: Hello, local: HandshakeContext): Rejection {
  const unlisted = local.hasClusterFile === true ? checkMember(hello, local) : undefined;
  if (unlisted?.reason === 'removed') return unlisted;
  const cause = 'a peer URL is wrong, or the two directories come from different restores or conversions';
  return newRejection('wrongTarget', `looking for member ${hex(hello.target)}, this is ${hex(local.self)}: ${cause}`);
}

/**
 * Checks that the other side is a member. If our list lacks it, the lists' versions tell why: with a newer list, it was
 * added and we are behind. With an older one, it was removed.
 */
function checkMember({ member, membershipVersion }: Hello, local: HandshakeContext): Rejection | undefined {
  if (local.isMember(member) || membershipVersion > local.info.membershipVersion) return undefined;
  if (membershipVersion === local.info.membershipVersion) {
    return newRejection('unknownMember', `member ${hex(member)} is not in the cluster`);
  }
  return newRejection('removed', `member ${hex(member)} was removed from cluster ${hex(local.clusterId)}`);
}

/** Rejects a member that does not support the local data format, because it would misread our messages. */
export function checkFormat(hello: PeerInfo & Pick<Hello, 'member'>, local: HandshakeContext): Rejection | undefined {
  const { dataFormat } = local;
  if (hello.newestFormat >= dataFormat) return undefined;
  const needed = `this cluster's data need leasehold ${releaseOfDataFormat(dataFormat)} or newer`;
  return newRejection('release', `${needed}; member ${hex(hello.member)} runs ${hello.release}: upgrade it`);
}

/** The last resort if a member's data cannot be restored. */
export const replaceMemberAdvice = 'or remove this member and add a new one (docs/OPERATING.md#changing-members)';

/**
 * Rejects a member whose directory is not the one from which it last ran (S6). If we have recorded boot 5 with token A:
 *
 *     boot  its token for boot 5  result
 *     0, 1                        `emptyReturn`: the directory is new
 *     2-4                         `staleBoot`: it is an older copy
 *     5     A                     accepted: it is the recorded process
 *     5     B                     `staleBoot`: it is an older copy that was started until it reached that number
 *     7     A                     accepted: the member has restarted twice
 *     7     B                     `staleBoot`: it has *forked*, as an older copy that was started even more often
 *
 * A hello has the tokens of only 32 earlier boots, so a fork that lies further back is not detected.
 */
function checkBoot(hello: Hello, local: HandshakeContext): Rejection | undefined {
  const { member, boot, token } = hello;
  const highestBoot = local.highestBoot(member);
  const hasForked = boot > highestBoot && hasOtherAncestor(hello, highestBoot, local);
  if (boot > 0 && !hasForked && local.compareBoot(member, boot, token) !== 'older') {
    return checkDuplicateProcess(hello, local);
  }
  return rejectDirectory(hello, highestBoot, hasForked, local.reachedUrl?.(member));
}

/** Whether the hello's token for the recorded boot is not the recorded one. `earlierTokens` begins at `boot - 1`. */
function hasOtherAncestor(hello: Hello, highestBoot: number, local: HandshakeContext): boolean {
  const token = hello.earlierTokens?.[hello.boot - 1 - highestBoot];
  return token !== undefined && local.compareBoot(hello.member, highestBoot, token) === 'older';
}

/**
 * Words the rejection, as in "member 8e9e was seen at start 5 (URL) and comes with start 4: its data directory is an
 * older copy, or a clone has run in its place". The recorded boot may itself have been a clone, which lacks
 * acknowledged writes. So the text does not say which of the two directories to keep.
 */
function rejectDirectory({ member, boot }: Hello, highestBoot: number, hasForked: boolean, url?: string): Rejection {
  const isNew = boot <= 1;
  const another = 'another start of that number';
  const claimed = boot === highestBoot ? another : `start ${boot}${hasForked ? `, after ${another}` : ''}`;
  const seen = `member ${hex(member)} was seen at start ${highestBoot}${url === undefined ? '' : ` (${url})`}`;
  const diagnosis = `its data directory is ${isNew ? 'new' : 'an older copy'}, or a clone has run in its place`;
  const text = `${seen} and comes with ${claimed}: ${diagnosis}; see docs/BACKUPS.md#clones`;
  return newRejection(isNew ? 'emptyReturn' : 'staleBoot', text);
}

/**
 * Rejects a second boot while the first is still connected, which indicates a copied data directory. A member that
 * restarted would have closed its connections.
 */
function checkDuplicateProcess(hello: Hello, local: HandshakeContext): Rejection | undefined {
  const connected = local.connectedBoot(hello.member);
  if (connected === undefined || isSameBoot(connected, hello)) return undefined;
  const existing = `member ${hex(hello.member)} is here from ${connected.address} at start ${connected.boot}`;
  const remedy = 'if this lasts, two processes run on copies of one data directory; stop one';
  return newRejection('busy', `${existing} and comes with start ${hello.boot} too: ${remedy}`);
}

/** Whether a result of `checkDialer` comes from `checkDuplicateProcess`, its only check that says `busy`. */
export function isDuplicateProcess(rejection: Rejection): boolean {
  return rejection.reason === 'busy';
}

/** Whether two boots of a member are the same process. A token of 0n means that none was sent, and matches any. */
export function isSameBoot(one: Pick<Hello, 'boot' | 'token'>, other: Pick<Hello, 'boot' | 'token'>): boolean {
  return one.boot === other.boot && (one.token === other.token || one.token === 0n || other.token === 0n);
}

/** A member or cluster id as etcd prints it. */
export function hex(id: bigint): string {
  return id.toString(16);
}
