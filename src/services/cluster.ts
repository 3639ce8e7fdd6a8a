/**
 * etcd's Cluster service: lists and changes members. The leader judges changes (`raft/changes.ts`).
 */

import { randomBytes } from 'node:crypto';
import type { MemberChange } from '../store/member-change.ts';
import { refusalError, UnavailableError } from '../wire/errors.ts';
import { bigintOf, type Int, int64Of } from '../wire/int64.ts';
import { wire } from '../wire/messages.ts';
import type { CallContext } from '../wire/transport.ts';
import { Headers } from './header.ts';
import type { Member } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';

export function clusterService(member: Member): Served {
  const headers = new Headers(member);
  // As in etcd, the member list belongs to no revision of the store.
  const list = () => ({
    header: headers.at(0),
    members: member.members().map((entry) => ({
      ID: int64Of(entry.id),
      name: entry.name,
      peerURLs: entry.peerUrls,
      clientURLs: entry.clientUrls,
      isLearner: entry.isLearner,
    })),
  });
  const change = async (
    action: MemberChange['action'],
    id: Int,
    ctx: CallContext,
    peerUrls: readonly string[] = [],
  ) => {
    const command = { type: 'changeMember', action, member: BigInt.asUintN(64, bigintOf(id)), peerUrls } as const;
    const outcome = await member.propose(command, ctx);
    if (!outcome.ok) throw refusalError(outcome.refusal);
    return list();
  };
  const remove = async (id: Int, ctx: CallContext) => {
    try {
      return await change('remove', id, ctx);
    } catch (error) {
      // A member never applies its own removal: the leader stops replicating to it, and it learns the result from a peer.
      const isSelf = (other: Int): boolean => BigInt.asUintN(64, bigintOf(other)) === member.header().memberId;
      if (!(error instanceof UnavailableError && member.isRemoved && isSelf(id))) throw error;
      const { header, members } = list();
      return { header, members: members.filter(({ ID }) => !isSelf(ID)) };
    }
  };
  return {
    '/etcdserverpb.Cluster/MemberList': unary(wire.MemberListRequest, wire.MemberListResponse, async (message, ctx) => {
      if (message.linearizable) await member.barrier(ctx);
      return list();
    }),
    '/etcdserverpb.Cluster/MemberAdd': unary(wire.MemberAddRequest, wire.MemberAddResponse, async (message, ctx) => {
      const { peerURLs, isLearner } = message;
      const ID = int64Of(randomBytes(8).readBigUInt64LE() || 1n);
      const answer = await change(isLearner ? 'addLearner' : 'add', ID, ctx, peerURLs);
      // As asked: it begins as a learner in any case, and the list says so.
      return { ...answer, member: { ID, name: '', peerURLs, clientURLs: [], isLearner } };
    }),
    '/etcdserverpb.Cluster/MemberRemove': unary(wire.MemberRemoveRequest, wire.MemberRemoveResponse, ({ ID }, ctx) =>
      remove(ID, ctx),
    ),
    '/etcdserverpb.Cluster/MemberUpdate': unary(
      wire.MemberUpdateRequest,
      wire.MemberUpdateResponse,
      ({ ID, peerURLs }, ctx) => change('update', ID, ctx, peerURLs),
    ),
    // Its messages have the fields of those for removal.
    '/etcdserverpb.Cluster/MemberPromote': unary(wire.MemberRemoveRequest, wire.MemberRemoveResponse, ({ ID }, ctx) =>
      change('promote', ID, ctx),
    ),
  };
}
