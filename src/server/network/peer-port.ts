/**
 * The member's peer port: connects `Peers`, the transport, to the rest of the member. It has two phases.
 *
 * 1. It opens before the data is loaded, so that members with empty data directories can query each other. Its
 *    callbacks have no member to ask yet, and return defaults.
 * 2. `start` provides the loaded data (`booted`) and the running member (`host`), and begins Raft traffic. By then this
 *    boot is recorded on disk, so that peers can detect a restart from an old copy of the data (see `KnownBoots`).
 */
import { baseDataFormat } from '../../base/data-format.ts';
import type { Inquiry, Report } from '../../core/node/enrollment/inquiry.ts';
import type { Input } from '../../core/node/input.ts';
import { type Membership, membershipVersion } from '../../core/raft/confchange/membership.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';
import type { BootResources } from '../../storage/boot.ts';
import { supersededRemedy, withoutAdvice } from '../../storage/datadir/error.ts';
import { disownMember } from '../../storage/datadir/member.ts';
import { dataPaths } from '../../storage/datadir/paths.ts';
import type { PeerAddress } from '../../transport/peer/address.ts';
import type { RejectionEvent } from '../../transport/peer/handshake/rejection.ts';
import { Peers } from '../../transport/peer/peers.ts';
import type { TlsAcceptor } from '../../transport/tls/acceptor.ts';
import { type MemberNames, type NewMember, peerAddresses, type RestartingMember } from '../bootstrap/membership.ts';
import type { MemberConfig } from '../config/config.ts';
import { createSnapshotReceiver } from '../host-ports.ts';
import type { Logger } from '../log/logger.ts';
import { StartupError } from '../startup-error.ts';
import type { MembersListener } from './issued-certificates.ts';
import { groupByAddress, type Listener, listenAt } from './listen.ts';

/** The parts of the running member that the peer port uses. */
export interface PeerPortHost {
  /** The encoded member list, for a member that asks to join. */
  readonly membersForJoiner: () => Promise<Uint8Array | undefined>;
  /** The version of the member list. */
  readonly membershipVersion: () => number;
  /** The clusters whose place this one has taken with --force-new-cluster. */
  readonly formerClusters: () => readonly bigint[];
  /** This member's encoded status, for a peer that requests it. */
  readonly report: () => Promise<Uint8Array>;
  /** An *inquiry* is a newcomer's question about the state of this member and its cluster. */
  answerInquiry(inquiry: Inquiry): Promise<Report>;
  /** Whether this member's history has diverged, so that it accepts no snapshot. */
  hasDiverged(): boolean;
  enqueue(input: Input): void;
  /** Called whenever a part of a snapshot arrives. */
  onSnapshotData(): void;
  /** Called when this member was removed from its cluster. */
  onRemoved(reason: string): void;
  /** Called when a peer rejects the data of a member with a cluster file, which can enroll again. */
  onOutdated(): void;
  /** Called when a peer rejects the data of any other member. */
  fatal(error: Error): void;
}

export interface PeerPort {
  readonly peers: Peers;
  /**
   * Resolves once all peers allow the first start of this member. Throws `StartupError` if one does not, or the abort
   * reason of `stop`.
   */
  meetAll(stop: AbortSignal): Promise<void>;
  /** Dials the members at their addresses in the cluster file from now on. */
  setListed: MembersListener;
  /** Starts Raft traffic with the stored members. This boot's number and random token must already be on disk. */
  start(booted: BootResources, names: MemberNames, host: PeerPortHost): void;
}

/** How the port responds before its member runs. */
interface EarlyHandlers {
  answerInquiry(inquiry: Inquiry): Promise<Report | undefined>;
  readonly onDialed?: (url: string) => void;
}

/** Opens the peer port of a newcomer, which serves only inquiries. It has no identity, so `self` is a placeholder. */
export async function openNewcomerPort(
  config: MemberConfig,
  acceptor: TlsAcceptor | undefined,
  log: Logger,
  handlers: EarlyHandlers,
): Promise<Pick<Peers, 'inquire' | 'close'>> {
  const self = {
    fresh: false,
    clusterId: 0n,
    memberId: NO_MEMBER,
    dataFormat: baseDataFormat,
    membership: undefined,
  } as const;
  return (await openPeerPort(config, self, acceptor, log, handlers)).peers;
}

export async function openPeerPort(
  config: MemberConfig,
  self: NewMember | RestartingMember,
  acceptor: TlsAcceptor | undefined,
  log: Logger,
  early: EarlyHandlers = { answerInquiry: async () => ({ state: 'starting', name: config.name, id: self.memberId }) },
): Promise<PeerPort> {
  // `start` sets these three.
  let booted: BootResources | undefined;
  let names: MemberNames = new Map();
  let host: PeerPortHost | undefined;
  const enqueue = (input: Input): void => host?.enqueue(input);
  // The addresses to dial are derived from these two, so each is remembered for when the other changes.
  let clusterFileUrls = config.clusterFile?.peerUrls ?? new Map<string, string>();
  let latestMembers: Membership['members'] = [];
  const addressesOf = (members: Membership['members']): readonly PeerAddress[] => {
    latestMembers = members;
    const peerHints = new Map([...clusterFileUrls, ...config.peerHints]);
    return peerAddresses({ ...config, peerHints }, self.memberId, members, names);
  };
  const peers = new Peers({
    clusterId: self.clusterId,
    member: self.memberId,
    peers: addressesOf(self.membership?.members ?? []),
    tls: acceptor,
    getAddresses: (members, version) => {
      // A joining member applies old member lists first, which may lack the leader. Keep dialing the members known at
      // startup until it has caught up.
      const isOlder = version < membershipVersion(booted?.membership);
      const ids = new Set(members.map(({ id }) => id));
      const missing = isOlder ? (booted?.membership.members ?? []).filter(({ id }) => !ids.has(id)) : [];
      return addressesOf([...members, ...missing]);
    },
    steadyMs: config.steadyMs,
    ...(config.advertisePeerUrls[0] === undefined ? {} : { url: config.advertisePeerUrls[0] }),
    dataFormat: () => booted?.storage.identity.dataFormat ?? self.dataFormat,
    membersForJoiner: () => host?.membersForJoiner() ?? Promise.resolve(undefined),
    answerInquiry: config.clusterFile && ((inquiry) => (host ?? early).answerInquiry(inquiry)),
    onDialed: early.onDialed,
    report: () => host?.report() ?? Promise.resolve(new Uint8Array()),
    // A cluster's first member list has no `change`, and is version 1.
    membershipVersion: () => host?.membershipVersion() ?? self.membership?.change?.number ?? 1,
    // Before `start`, no boots are known and only the queries of members with empty data directories are served.
    knownBoots: {
      highestBoot: (member) => booted?.knownBoots.highestBoot(member) ?? 0,
      check: (member, boot, token) => booted?.knownBoots.check(member, boot, token) ?? 'new',
      record: (member, boot, token) => booted?.knownBoots.record(member, boot, token) ?? Promise.resolve(),
    },
    secrets: () => booted?.secrets,
    isNew: self.fresh || self.isNew === true,
    formerClusters: () => host?.formerClusters() ?? [],
    snapshots: createSnapshotReceiver(
      () => booted?.storage,
      log,
      enqueue,
      () => host?.hasDiverged() === true,
      () => host?.onSnapshotData(),
    ),
    events: {
      onMessage: (message) => enqueue({ type: 'message', message }),
      onLinkLost: (member) => enqueue({ type: 'linkLost', member }),
      onLinkOpened: (member) => enqueue({ type: 'linkOpened', member }),
      onDnsWarning: (member, text) => log.warn(text, { member }),
      onUnconfirmedBoot: (address, member, text) => log.warn(text, { address, member }),
      onRejected: (rejection) => {
        const { who, member, address, reason, text, fatal } = rejection;
        const fields = { address, reason, ...(member === undefined ? {} : { member }) };
        if (fatal) onDataRejected(config, rejection, booted, host);
        // With a cluster file, another member at the dialed address is no cause for a warning. Addresses change owners
        // whenever a member moves or is replaced.
        else if (reason === 'notReady' || (reason === 'wrongTarget' && config.clusterFile)) log.debug(text, fields);
        else log.warn(who === 'us' ? `rejected by a peer: ${text}` : `rejected a peer: ${text}`, fields);
      },
    },
  });
  for (const { url, schemes } of groupByAddress(config.listenPeerUrls)) {
    const listener: Listener = {
      listen: (address, port) => peers.listen(address, port, schemes),
      listenPath: (path) => peers.listenPath(path),
    };
    await listenAt('listen-peer-urls', url, listener, config);
  }
  return {
    peers,
    async meetAll(stop) {
      if (self.membership?.members.length === 1) return;
      log.info('first start: checking with the other members before bootstrap', { name: config.name });
      const close = (): void => void peers.close();
      stop.addEventListener('abort', close);
      const decision = await peers.decideFirstStart((text, isWarning) => (isWarning ? log.warn(text) : log.info(text)));
      stop.removeEventListener('abort', close);
      stop.throwIfAborted();
      if (decision === undefined) throw new StartupError('the peer port was closed before the other members responded');
      if (decision.type === 'refuse') throw new StartupError(`--${decision.flag}: ${decision.text}`);
      log.info(decision.text);
    },
    setListed(members) {
      clusterFileUrls = new Map(members.map(({ name, peerUrl }) => [name, peerUrl]));
      peers.setPeers(addressesOf(latestMembers));
    },
    start(resources, publishedNames, runningMember) {
      [booted, names, host] = [resources, publishedNames, runningMember];
      const { identity, membership, knownBoots } = resources;
      knownBoots.onFatalError = (error) => runningMember.fatal(error);
      peers.setPeers(addressesOf(membership.members));
      peers.start(identity.boot, identity.bootToken, identity.earlierTokens);
    },
  };
}

/**
 * A peer has said that this member was removed, or runs on outdated data. Marks the data as unusable, and stops the
 * member, even if the mark cannot be written. Where file locks do not work, another process may have taken the
 * directory over, and be the reason why this one is outdated. The data is then that process's, and is not marked.
 */
function onDataRejected(
  { dataDir, clusterFile }: MemberConfig,
  rejection: RejectionEvent,
  booted?: BootResources,
  host?: PeerPortHost,
): void {
  const isRemoved = rejection.reason === 'removed';
  const text = withoutAdvice(rejection.text);
  /** `disownMember` writes the mark, or returns false after a takeover. This stays undefined if it throws. */
  let isTakenOver: boolean | undefined;
  try {
    isTakenOver = !disownMember(dataPaths(dataDir), text, booted?.storage.identity, isRemoved ? 'removed' : 'stale');
  } finally {
    const takeoverMessage = `--data-dir: another process has taken ${dataDir} over, and the peers have accepted it; exiting`;
    if (isTakenOver) host?.fatal(new StartupError(takeoverMessage));
    else if (isRemoved) host?.onRemoved(text);
    // The member enrolls again, but only if the mark was written. Otherwise it would restart from the same data.
    else if (clusterFile !== undefined && isTakenOver === false) host?.onOutdated();
    else host?.fatal(new StartupError(`a peer rejected this member: ${text}; ${supersededRemedy}`));
  }
}
