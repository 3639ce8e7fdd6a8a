/** What the peer port needs to respond to other members, and to act on what they say of this one. */
import { readMembership } from '../core/node/join.ts';
import { decodeMembership, membershipVersion } from '../core/raft/confchange/membership.ts';
import { encodeLocalReport } from './api/cluster/look.ts';
import { answerInquiry } from './enrollment/enrolled-member.ts';
import type { MemberDeps, MemberParts } from './member-parts.ts';
import type { PeerPortHost } from './network/peer-port.ts';

interface StopControl {
  isStopping(): boolean;
  /** With `enrollsAgain`, the process does not exit after the shutdown. */
  beginStop(options: { readonly enrollsAgain: boolean }): void;
  fatal(error: unknown): void;
}

export function createPeerPortHost(deps: MemberDeps, parts: MemberParts, control: StopControl): PeerPortHost {
  const { config, booted, log, peerPort, credentials } = deps;
  const { node, member, metrics, logins, integrity } = parts;
  const { peers } = peerPort;
  const enrolled = {
    node,
    member,
    listedUrl: (name: string) => credentials.currentFile()?.members.find((each) => each.name === name)?.peerUrl,
    isConnected: peers.isConnected.bind(peers),
    ask: peers.inquire.bind(peers),
  };
  return {
    membersForJoiner: () => new Promise((resolve) => readMembership(node, config.electionMs, resolve)),
    // The list that was loaded at the start may be newer than the applied one, until the member has caught up.
    membershipVersion: () =>
      Math.max(membershipVersion(decodeMembership(node.machine.configuration)), membershipVersion(booted.membership)),
    formerClusters: () => decodeMembership(node.machine.configuration)?.change?.formerClusters ?? [],
    report: () => encodeLocalReport(member, metrics, logins.tokenActivity(), integrity.statusErrors),
    answerInquiry: (inquiry) => answerInquiry(enrolled, inquiry),
    hasDiverged: () => node.raft.isHalted,
    onSnapshotData: () => member.catchUp.onSnapshotData(),
    onRemoved: (reason) => {
      if (!control.isStopping()) {
        log.warn(`this member was removed from its cluster; its data remains in ${config.dataDir}`, { reason });
      }
      member.isRemoved = true;
      control.beginStop({ enrollsAgain: config.clusterFile !== undefined });
    },
    onOutdated: () => {
      // A peer knows of a later boot than this data has. Another that does not might still count this member's votes
      // (R13), so all connections close before the shutdown begins.
      void peers.close();
      control.beginStop({ enrollsAgain: true });
    },
    enqueue: (input) => node.enqueue(input),
    fatal: control.fatal,
  };
}
