/**
 * Maintenance.Alarm: lists, raises and disarms alarms (etcd: EtcdServer.Alarm). As in etcd, any member id is accepted,
 * and a disarm affects exactly that member and kind. Unlike in etcd, unknown kinds are never raised and unknown actions
 * are rejected.
 */
import type { AlarmKind } from '../../../core/store/commands/command.ts';
import type { RaisedAlarm } from '../../../core/store/records/alarm-record.ts';
import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import { write } from '../method.ts';
import { rpcError } from '../wire/errors.ts';
import { toBigInt, toInt64 } from '../wire/int64.ts';
import type { Message } from '../wire/messages.ts';

/** etcd's AlarmType and AlarmAction. */
const NONE = 0;
const actions = ['get', 'activate', 'deactivate'] as const;
const kinds: readonly (AlarmKind | undefined)[] = [undefined, 'noSpace', 'corrupt'];
/** Names in etcd's enumeration. */
export const alarmNames: Readonly<Record<AlarmKind, string>> = { noSpace: 'NOSPACE', corrupt: 'CORRUPT' };

/** Text of an alarm in StatusResponse.errors: etcd's message in protobuf's text form, which omits zeros. */
export function alarmText({ member, kind }: RaisedAlarm): string {
  return `${member === 0n ? '' : `memberID:${member} `}alarm:${alarmNames[kind]}`;
}

/** Returns the alarms that were listed, raised or disarmed. */
export async function runAlarmAction(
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
  const wasShown = member.status().alarms.some((raised) => raised.member === target && raised.kind === kind);
  const { result } = await write(member, command, 'done', ctx, requestBytes);
  // `touched` is 0 if the alarm to disarm was not stored.
  return action === 'activate' || result.touched > 0 || (wasShown && kind === 'noSpace')
    ? [{ member: target, kind }]
    : [];
}

export function alarmMessage({ member, kind }: RaisedAlarm): Message<'AlarmMember'> {
  return { memberID: toInt64(member), alarm: kinds.indexOf(kind) };
}
