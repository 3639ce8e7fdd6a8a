/**
 * The member's peer port: connects `Peers`, the transport, to the rest of the member. It has two phases.
 *
 * 1. It opens before the data is loaded, so that members with empty data directories can query each other. It answers
 *    only such questions, and rejects Raft connections as `notReady`. Its callbacks have no member to ask yet, and
 *    return defaults, which therefore never decide whether a peer may take part in Raft.
 * 2. `start` provides the loaded data (`booted`) and the running member (`host`), and begins Raft traffic. By then this
 *    boot is recorded on disk, so that peers can detect a restart from an old copy of the data (see `KnownBoots`).
 */
import { baseDataFormat } from '../../base/data-format.ts';
import type { Inquiry, Report } from '../../core/node/enrollment/inquiry.ts';
import type { Input } from '../../core/node/input.ts';
import { type Membership, membershipVersion } from '../../core/raft/confchange/membership.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';
import type { BootResources } from '../../storage/boot.ts';
import { fileSystemError, supersededRemedy, withoutAdvice } from '../../storage/datadir/error.ts';
import { disownMember } from '../../storage/datadir/member.ts';
import { dataPaths } from '../../storage/datadir/paths.ts';
import type { PeerAddress } from '../../transport/peer/address.ts';
import type { RejectionEvent } from '../../transport/peer/handshake/rejection.ts';
import { Peers } from '../../transport/peer/peers.ts';
import type { TlsAcceptor } from '../../transport/tls/acceptor.ts';
import type { MemberNames, NewMember, RestartingMember } from '../bootstrap/membership.ts';
import { peerAddresses } from '../bootstrap/peer-addresses.ts';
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
  /** Called when a peer rejects the data of any other member, or the data cannot be marked as rejected. */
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
  /** Acts as if a peer had rejected this member's data as an old copy, with this text. Call it only after `start`. */
  onOutdated(text: string): void;
}

/** How the port responds before its member runs. */
interface EarlyHandlers {
  answerInquiry(inquiry: Inquiry): Promise<Report | undefined>;
  /** Called on a newcomer when a member dials it, with the URL that the member advertises. */
  readonly onDialed?: (url: string) => void;
}

/** Opens the peer port of a newcomer, which serves only inquiries. It has no identity, so `self` is a placeholder. */
export async function openNewcomerPort(
  config: MemberConfig,
  acceptor: TlsAcceptor | undefined,
  log: Logger,
  handlers: EarlyHandlers,
): Promise<Pick<Peers, 'inquire' | 'close'>> {
  // A `fresh` member would need a member list, which a newcomer lacks.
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
  // Phase 2 begins when `start` sets `booted`, `names` and `host`.
  let booted: BootResources | undefined;
  let names: MemberNames = new Map();
  let host: PeerPortHost | undefined;
  const enqueue = (input: Input): void => host?.enqueue(input);

  // The addresses to dial depend on the cluster file and the member list. Either may change, so both are remembered.
  let clusterFileUrls = config.clusterFile?.peerUrls ?? new Map<string, string>();
  let latestMembers: Membership['members'] = [];
  const updateAddresses = (members: Membership['members']): readonly PeerAddress[] => {
    latestMembers = members;
    // A *hint* is an address to try before a member's peer URLs. One from --peer-hints overrides the cluster file's.
    const peerHints = new Map([...clusterFileUrls, ...config.peerHints]);
    return peerAddresses({ ...config, peerHints }, self.memberId, members, names);
  };

  const peers = new Peers({
    clusterId: self.clusterId,
    member: self.memberId,
    peers: updateAddresses(self.membership?.members ?? []),
    tls: acceptor,
    getAddresses: (members, version) => {
      // A joining member applies old member lists first, which may lack the leader. Keep dialing the members known at
      // startup until it has caught up.
      const isOlder = version < membershipVersion(booted?.membership);
      const ids = new Set(members.map(({ id }) => id));
      const missing = isOlder ? (booted?.membership.members ?? []).filter(({ id }) => !ids.has(id)) : [];
      return updateAddresses([...members, ...missing]);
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
    // A member has never started if its directory is empty (`fresh`), or its data has not run, as after a restore.
    isNew: self.fresh || self.hasNeverStarted === true,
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
      onDnsWarning: (member, text) => log.warn(text, { member }),
      onUnconfirmedBoot: (address, member, text) => log.warn(text, { address, member }),
      onRejected: (rejection) => {
        if (rejection.fatal) onDataRejected(config, rejection, booted, host);
        else logRejection(config, rejection, log);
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
      peers.setPeers(updateAddresses(latestMembers));
    },
    start(resources, publishedNames, runningMember) {
      [booted, names, host] = [resources, publishedNames, runningMember];
      const { identity, membership, knownBoots } = resources;
      knownBoots.onFatalError = (error) => runningMember.fatal(error);
      peers.setPeers(updateAddresses(membership.members));
      peers.start(identity.boot, identity.bootToken, identity.earlierTokens);
    },
    onOutdated: (text) => onDataRejected(config, { reason: 'staleBoot', text }, booted, host),
  };
}

function logRejection({ clusterFile }: MemberConfig, rejection: RejectionEvent, log: Logger): void {
  const { rejectedSide, member, address, reason, text } = rejection;
  const fields = { address, reason, ...(member === undefined ? {} : { member }) };
  // With a cluster file, another member at the dialed address is no cause for a warning. Addresses change owners
  // whenever a member moves or is replaced.
  if (reason === 'notReady' || (reason === 'wrongTarget' && clusterFile)) log.debug(text, fields);
  else log.warn(rejectedSide === 'us' ? `rejected by a peer: ${text}` : `rejected a peer: ${text}`, fields);
}

/**
 * A peer has said that this member was removed, or runs on outdated data. Marks the data as unusable, so that it is not
 * started again, and stops the member. Such a rejection arrives only after `start`, so `booted` and `host` are set.
 */
export function onDataRejected(
  { dataDir, clusterFile }: MemberConfig,
  rejection: Pick<RejectionEvent, 'reason' | 'text'>,
  booted?: BootResources,
  host?: PeerPortHost,
): void {
  const isRemoved = rejection.reason === 'removed';
  const text = withoutAdvice(rejection.text);
  const rejected = new StartupError(`a peer rejected this member: ${text}; ${supersededRemedy}`);
  let isMarked: boolean;
  try {
    isMarked = disownMember(dataPaths(dataDir), text, booted?.storage.identity, isRemoved ? 'removed' : 'stale');
  } catch (error) {
    // Without the mark, the member would enroll again from the same data, so it exits.
    const action = 'record that this member was removed from its cluster';
    host?.fatal(isRemoved ? fileSystemError(dataDir, action, error) : rejected);
    return;
  }
  if (!isMarked) {
    // File locks do not work here, and another process has started from this directory. The peers know its later boot,
    // which makes this process look outdated. The data is good and belongs to that process.
    const message = `--data-dir: another process has taken ${dataDir} over, and the peers have accepted it; exiting`;
    host?.fatal(new StartupError(message));
  } else if (isRemoved) host?.onRemoved(text);
  else if (clusterFile !== undefined) host?.onOutdated();
  else host?.fatal(rejected);
}
