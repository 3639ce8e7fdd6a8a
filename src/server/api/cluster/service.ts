/** etcd's Cluster service: lists and changes the membership. The Raft leader validates each change. */

import { randomBytes } from 'node:crypto';
import { skipDataFormat } from '../../../base/data-format.ts';
import type { MemberChange } from '../../../core/raft/confchange/member-change.ts';
import { memberNameKey, memberNameLengthMax } from '../../../proto/member-name.ts';
import type { CallContext } from '../call-context.ts';
import { type Api, unary } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import { rejectionError, UnavailableError } from '../wire/errors.ts';
import { type Int, toBigInt, toInt64 } from '../wire/int64.ts';

export function clusterService({ member, headers }: Api): ServiceMethods {
  // As in etcd, the member list belongs to no revision of the store.
  const list = () => ({
    header: headers.at(0),
    members: member.members().map((entry) => ({
      ID: toInt64(entry.id),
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
    const command = { type: 'changeMember', action, member: BigInt.asUintN(64, toBigInt(id)), peerUrls } as const;
    // In an older data format, the leader may run a release that cannot decode the name.
    const name = member.state.scalars.get('format') < skipDataFormat ? undefined : ctx.metadata.get(memberNameKey);
    const outcome = await member.propose(
      name !== undefined && name.length <= memberNameLengthMax ? { ...command, name } : command,
      ctx,
    );
    if (!outcome.ok) throw rejectionError(outcome.reason);
    return list();
  };
  const remove = async (id: Int, ctx: CallContext) => {
    try {
      return await change('remove', id, ctx);
    } catch (error) {
      // A member never applies its own removal: the leader stops replicating to it, and it learns the result from a
      // peer.
      const isSelf = (other: Int): boolean => BigInt.asUintN(64, toBigInt(other)) === member.header().memberId;
      if (!(error instanceof UnavailableError && member.isRemoved && isSelf(id))) throw error;
      const { header, members } = list();
      return { header, members: members.filter(({ ID }) => !isSelf(ID)) };
    }
  };
  return {
    '/etcdserverpb.Cluster/MemberList': unary('MemberList', async (message, ctx) => {
      if (message.linearizable) await member.barrier(ctx);
      return list();
    }),
    '/etcdserverpb.Cluster/MemberAdd': unary('MemberAdd', async (message, ctx) => {
      const { peerURLs, isLearner } = message;
      const ID = toInt64(randomBytes(8).readBigUInt64LE() || 1n);
      const response = await change(isLearner ? 'addLearner' : 'add', ID, ctx, peerURLs);
      // `member` echoes the request. Every new member starts as a learner, which the member list shows.
      return { ...response, member: { ID, name: '', peerURLs, clientURLs: [], isLearner } };
    }),
    '/etcdserverpb.Cluster/MemberRemove': unary('MemberRemove', ({ ID }, ctx) => remove(ID, ctx)),
    '/etcdserverpb.Cluster/MemberUpdate': unary('MemberUpdate', ({ ID, peerURLs }, ctx) =>
      change('update', ID, ctx, peerURLs),
    ),
    // MemberPromote's messages have the same fields as MemberRemove's.
    '/etcdserverpb.Cluster/MemberPromote': unary('MemberRemove', ({ ID }, ctx) => change('promote', ID, ctx)),
  };
}
