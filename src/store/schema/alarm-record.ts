/** Encodes the active alarms for the backend. Each takes 9 bytes: the member id (u64) and etcd's AlarmType. The layout must not change. */
import type { MemberId } from '../../raft/entry.ts';
import type { AlarmKind } from '../commands/command.ts';

export interface RaisedAlarm {
  readonly member: MemberId;
  readonly kind: AlarmKind;
}

const ALARM_BYTES = 9;
/** Indexed by etcd's AlarmType, in which 0 is NONE. */
const alarmTypes = [undefined, 'noSpace', 'corrupt'] as const;

export function encodeAlarms(raised: readonly RaisedAlarm[]): Uint8Array {
  const bytes = Buffer.alloc(raised.length * ALARM_BYTES);
  raised.forEach(({ member, kind }, i) => {
    bytes.writeBigUInt64BE(member, i * ALARM_BYTES);
    bytes[i * ALARM_BYTES + 8] = alarmTypes.indexOf(kind);
  });
  return bytes;
}

/** Returns undefined if the bytes are malformed. */
export function decodeAlarms(bytes: Buffer): readonly RaisedAlarm[] | undefined {
  if (bytes.length % ALARM_BYTES !== 0) return undefined;
  const raised: RaisedAlarm[] = [];
  for (let at = 0; at < bytes.length; at += ALARM_BYTES) {
    const kind = alarmTypes[bytes[at + 8] as number];
    if (kind === undefined) return undefined;
    raised.push({ member: bytes.readBigUInt64BE(at), kind });
  }
  return raised;
}
