/** Encodes the active alarms for the backend. The layout must not change. */
import { defineLayout } from '../../../base/binary/layout.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { AlarmKind } from '../commands/command.ts';

export interface RaisedAlarm {
  readonly member: MemberId;
  readonly kind: AlarmKind;
}

const alarmLayout = defineLayout({ member: 8, type: 1 });
/** Indexed by etcd's AlarmType, in which 0 is NONE. */
const alarmTypes = [undefined, 'noSpace', 'corrupt'] as const;

export function encodeAlarms(raised: readonly RaisedAlarm[]): Uint8Array {
  const bytes = Buffer.alloc(raised.length * alarmLayout.size);
  raised.forEach(({ member, kind }, i) => {
    bytes.writeBigUInt64BE(member, i * alarmLayout.size + alarmLayout.member);
    bytes[i * alarmLayout.size + alarmLayout.type] = alarmTypes.indexOf(kind);
  });
  return bytes;
}

/** Returns undefined if the bytes are malformed. */
export function decodeAlarms(bytes: Buffer): readonly RaisedAlarm[] | undefined {
  if (bytes.length % alarmLayout.size !== 0) return undefined;
  const raised: RaisedAlarm[] = [];
  for (let at = 0; at < bytes.length; at += alarmLayout.size) {
    const kind = alarmTypes[bytes[at + alarmLayout.type] as number];
    if (kind === undefined) return undefined;
    raised.push({ member: bytes.readBigUInt64BE(at + alarmLayout.member), kind });
  }
  return raised;
}
