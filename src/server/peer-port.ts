/**
 * The peer port of this member. It opens before anything else, so that members with empty directories can ask each other, and starts once
 * the boot counter is on disk.
 */
import { sharedDataFormat } from '../base/data-format.ts';
import type { Booted } from '../disk/boot.ts';
import { disownMember } from '../disk/data-dir.ts';
import { dataPaths } from '../disk/data-paths.ts';
import type { KnownBoots } from '../disk/known-boots.ts';
import type { MemberDisks } from '../disk/member-disks.ts';
import type { Input } from '../node/input.ts';
import type { MemberConfig } from '../ops/config.ts';
import type { Log } from '../ops/log.ts';
import type { Marks } from '../peer/marks.ts';
import { Peers } from '../peer/peers.ts';
import { listNumberOf, type Membership } from '../store/membership.ts';
import type { TlsDoor } from '../tls/door.ts';
import { snapshotReceiver } from './host-ports.ts';
import { type Listener, listenAt } from './listen.ts';
import { type Beginning, peersOf, publishedNames, type Returning } from './membership.ts';
import { placesOf } from './schemes.ts';
import { StartFailure } from './start-failure.ts';

/** The booted member, as the peer port sees it. */
export interface PeerPortUser {
  readonly disks: MemberDisks;
  readonly knownBoots: KnownBoots;
  /** See `PeersOptions.fresh`. */
  readonly fresh: () => boolean;
  /** As in `PeersOptions`. */
  readonly membersForJoiner: () => Promise<Uint8Array | undefined>;
  readonly listNumber: () => number;
  readonly report: () => Promise<Uint8Array>;
  enqueue(input: Input): void;
  /** Called when this member was removed from its cluster. */
  removed(): void;
  /** Called when others refuse this member's data. */
  fatal(error: Error): void;
}

export interface PeerPort {
  readonly peers: Peers;
  /** Returns when this member may start with an empty directory. Throws `StartFailure` if it may not, or `stop`'s reason. */
  askBeforeFirstStart(membership: Membership, stop: AbortSignal): Promise<void>;
  /** Starts normal traffic, with the members of the state. This start's boot and token are on disk. */
  start(booted: Omit<Booted, 'entries'>, user: PeerPortUser): void;
}

export async function openPeers(
  config: MemberConfig,
  known: Beginning | Returning,
  door: TlsDoor | undefined,
  log: Log,
): Promise<PeerPort> {
  let user: PeerPortUser | undefined;
  let names: ReturnType<typeof publishedNames> = new Map();
  let told: Membership | undefined;
  let marks: Marks | undefined;
  const enqueue = (input: Input): void => user?.enqueue(input);
  const peers = new Peers({
    clusterId: known.clusterId,
    member: known.memberId,
    peers: peersOf(config, known),
    door,
    addressesOf: (members, listNumber) => {
      // One that joins applies old lists first, which may lack the leader.
      const isOlder = listNumber < listNumberOf(told);
      const ids = new Set(members.map(({ id }) => id));
      const more = isOlder ? (told?.members ?? []).filter(({ id }) => !ids.has(id)) : [];
      return peersOf(config, { memberId: known.memberId, membership: { members: [...members, ...more] } }, names);
    },
    steadyMs: config.steadyMs,
    ...(config.advertisePeerUrls[0] === undefined ? {} : { url: config.advertisePeerUrls[0] }),
    dataFormat: () => sharedDataFormat(user?.disks.identity.dataFormat ?? known.dataFormat),
    membersForJoiner: () => user?.membersForJoiner() ?? Promise.resolve(undefined),
    report: () => user?.report() ?? Promise.resolve(new Uint8Array()),
    listNumber: () => user?.listNumber() ?? known.membership?.change?.number ?? 1,
    // Before the start no boots are known, and only questions are answered.
    knownBoots: {
      seen: (member) => user?.knownBoots.seen(member) ?? 0,
      check: (member, boot, token) => user?.knownBoots.check(member, boot, token) ?? 'new',
      note: (member, boot, token) => user?.knownBoots.note(member, boot, token) ?? Promise.resolve(),
    },
    marks: () => marks,
    fresh: () => (user === undefined ? known.fresh : user.fresh()),
    snapshots: snapshotReceiver(() => user?.disks, log, enqueue),
    events: {
      onMessage: (message) => enqueue({ type: 'message', message }),
      onLinkLost: (member) => enqueue({ type: 'linkLost', member }),
      onNameTrouble: (member, text) => log.warn(text, { member }),
      onRefused: ({ who, member, address, reason, text, fatal }) => {
        const fields = { address, reason, ...(member === undefined ? {} : { member }) };
        if (fatal) {
          // A member refused for its data must not start with it again. But where locks do not hold, another process may own the directory.
          let taken = false;
          try {
            taken = !disownMember(dataPaths(config.dataDir), text, user?.disks.identity, reason === 'removed');
          } finally {
            const left = `--data-dir: another process has taken ${config.dataDir} over, and the others know that one; this one ends`;
            if (reason === 'removed' && !taken) user?.removed();
            else user?.fatal(new StartFailure(taken ? left : `another member refuses this one: ${text}`));
          }
        } else if (reason === 'notReady') log.debug(text, fields);
        else log.warn(who === 'us' ? `refused by a peer: ${text}` : `refused a peer: ${text}`, fields);
      },
    },
  });
  for (const { url, schemes } of placesOf(config.listenPeerUrls)) {
    const listener: Listener = {
      listen: (host, port) => peers.listen(host, port, schemes),
      listenPath: (path) => peers.listenPath(path),
    };
    await listenAt('listen-peer-urls', url, listener, config);
  }
  return {
    peers,
    async askBeforeFirstStart(membership, stop) {
      if (membership.members.length === 1) return;
      log.info('empty data directory: asking the other members first', { name: config.name });
      const close = (): void => void peers.close();
      stop.addEventListener('abort', close);
      const decision = await peers.ask((text, wrong) => (wrong ? log.warn(text) : log.info(text)));
      stop.removeEventListener('abort', close);
      stop.throwIfAborted();
      if (decision === undefined)
        throw new StartFailure('the peer port was closed before the other members had answered');
      if (decision.type === 'refuse') throw new StartFailure(`--${decision.flag}: ${decision.text}`);
      log.info(decision.text);
    },
    start(booted, theUser) {
      const { identity, membership } = booted;
      user = theUser;
      theUser.knownBoots.onUnknown = (error) => theUser.fatal(error);
      names = publishedNames(booted);
      told = membership;
      marks = booted.marks;
      peers.setPeers(peersOf(config, { memberId: identity.memberId, membership }, names));
      peers.start(identity.boot, identity.bootToken, identity.earlierTokens);
    },
  };
}
