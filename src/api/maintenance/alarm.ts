/**
 * Maintenance.Alarm: lists, raises and disarms alarms (etcd: EtcdServer.Alarm). As in etcd, any member id is accepted, and a disarm affects
 * exactly that member and kind. Unlike in etcd, unknown kinds are never raised and unknown actions are rejected.
 */
import { unreachable } from '../../base/assert.ts';
import type { AlarmKind } from '../../state/commands/command.ts';
import type { RaisedAlarm } from '../../state/schema/alarm-record.ts';
import type { ResponseHeaders } from '../header.ts';
import type { Member } from '../member.ts';
import { unary, write } from '../method.ts';
import type { Sparse } from '../wire/codec.ts';
import { rpcError } from '../wire/errors.ts';
import { toBigInt, toInt64 } from '../wire/int64.ts';
import { type Message, wire } from '../wire/messages.ts';
import type { CallContext, Method } from '../wire/transport.ts';

/** etcd's AlarmType and AlarmAction. */
const NONE = 0;
const actions = ['get', 'activate', 'deactivate'] as const;
const kinds: readonly (AlarmKind | undefined)[] = [undefined, 'noSpace', 'corrupt'];
/** Names in etcd's enumeration. */
export const alarmNames: Readonly<Record<AlarmKind, string>> = { noSpace: 'NOSPACE', corrupt: 'CORRUPT' };

export function alarmMethod(member: Member, headers: ResponseHeaders): Method {
  return unary(
    wire.AlarmRequest,
    wire.AlarmResponse,
    async (message, ctx, bytes): Promise<Sparse<Message<'AlarmResponse'>>> => {
      const alarms = (await runAlarmAction(member, message, ctx, bytes)).map(alarmMessage);
      return { header: headers.now(), alarms };
    },
  );
}

/** Text of an alarm in StatusResponse.errors: etcd's message in protobuf's text form, which omits zeros. */
export function alarmText({ member, kind }: RaisedAlarm): string {
  return `${member === 0n ? '' : `memberID:${member} `}alarm:${alarmNames[kind]}`;
}

async function runAlarmAction(
  member: Member,
  { action: actionNumber, alarm, memberID }: Message<'AlarmRequest'>,
  ctx: CallContext,
  requestBytes: number,
): Promise<readonly RaisedAlarm[]> {
  const action = actions[actionNumber];
  const kind = kinds[alarm];
  if (action === undefined) throw rpcError('invalidAlarm');
  if (action === 'get') {
    // The list must reflect every acknowledged disarm. etcd ensures this by sending the request through the log.
    await member.barrier(ctx);
    return member.status().alarms.filter((raised) => alarm === NONE || raised.kind === kind);
  }
  const target = BigInt.asUintN(64, toBigInt(memberID));
  if (kind === undefined) {
    if (action === 'activate') throw rpcError('invalidAlarm');
    return [];
  }
  const command = { type: 'alarm', action, member: target, kind } as const;
  const { result } = await write(member, command, 'done', ctx, requestBytes);
  switch (action) {
    case 'activate':
      return [{ member: target, kind }];
    case 'deactivate':
      return result.touched > 0 ? [{ member: target, kind }] : [];
    default:
      return unreachable(action);
  }
}

function alarmMessage({ member, kind }: RaisedAlarm): Message<'AlarmMember'> {
  return { memberID: toInt64(member), alarm: kinds.indexOf(kind) };
}
