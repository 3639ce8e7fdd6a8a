/**
 * The active alarms and the commands that they block (etcd: alarm store, applierV3Capped, applierV3Corrupt). Alarms are
 * replicated, so every member rejects the same commands at apply time. Such an alarm stays active until it is disarmed.
 * The NOSPACE alarms that members show for a real lack of space are not stored (see `core/node/space/space.ts`).
 * Invariants: S5 (growth stops before space runs out), D1 (replicas have identical state).
 */
import { alarmsMax } from '../../base/limits.ts';
import type { MemberId } from '../raft/entry.ts';
import type { Alarm, AlarmKind, Command } from '../store/commands/command.ts';
import { commandTraits } from '../store/commands/kinds.ts';
import type { DoneResult, RejectionReason } from '../store/commands/outcome.ts';
import { type Rejection, rejectWith } from '../store/mvcc/kv-store.ts';
import { isReadOnly } from '../store/mvcc/txn.ts';
import { mayGrowState } from '../store/quota.ts';
import type { RaisedAlarm } from '../store/records/alarm-record.ts';
import type { RawRecord } from '../store/records/fields.ts';
import { alarmsRecord } from '../store/records/records.ts';
import { SmallStore } from '../store/records/small-store.ts';

export class Alarms extends SmallStore {
  #raised: readonly RaisedAlarm[] = [];
  /** All alarms share one backend record, which exists from the first alarm on. */
  #hasRecord = false;

  /** Ascending by member, then by kind. */
  list(): readonly RaisedAlarm[] {
    return this.#raised;
  }

  has(kind: AlarmKind): boolean {
    return this.#raised.some((alarm) => alarm.kind === kind);
  }

  hasForMember(member: MemberId, kind: AlarmKind): boolean {
    return this.#raised.some((alarm) => alarm.member === member && alarm.kind === kind);
  }

  /** Raises or disarms an alarm; `touched` is 0 if nothing changed. */
  apply({ action, member, kind }: Alarm): DoneResult | Rejection {
    const isRaised = this.hasForMember(member, kind);
    if (isRaised === (action === 'activate')) return { type: 'done', touched: 0 };
    if (action === 'activate' && this.#raised.length >= alarmsMax) return rejectWith('tooManyAlarms');
    const others = this.#raised.filter((alarm) => alarm.member !== member || alarm.kind !== kind);
    this.#set(action === 'activate' ? [...others, { member, kind }] : others);
    return { type: 'done', touched: 1 };
  }

  /** Disarms the alarms of members that are not in `memberIds`. */
  retain(memberIds: ReadonlySet<MemberId>): void {
    const remaining = this.#raised.filter(({ member }) => memberIds.has(member));
    if (remaining.length < this.#raised.length) this.#set(remaining);
  }

  /** Returns the reason if an alarm blocks the command. `corrupt` takes precedence. */
  checkCommand(command: Command): RejectionReason | undefined {
    if (this.#raised.length === 0) return undefined;
    if (this.has('corrupt') && isBlockedWhenCorrupt(command)) return 'corrupt';
    if (this.has('noSpace') && mayGrowState(command)) return 'noSpace';
    return undefined;
  }

  allRecords(): RawRecord[] {
    return this.#hasRecord ? [alarmsRecord(this.#raised)] : [];
  }

  restore(raised: readonly RaisedAlarm[]): void {
    this.#raised = raised;
    this.#hasRecord = true;
    this.records.addToSum(alarmsRecord(raised));
  }

  #set(raised: readonly RaisedAlarm[]): void {
    const [previous] = this.allRecords();
    this.#hasRecord = true;
    this.#raised = raised.toSorted(compareAlarms);
    this.records.putRecord(alarmsRecord(this.#raised), previous);
  }
}

function compareAlarms(a: RaisedAlarm, b: RaisedAlarm): number {
  if (a.member !== b.member) return a.member < b.member ? -1 : 1;
  return a.kind === b.kind ? 0 : a.kind === 'noSpace' ? -1 : 1;
}

/**
 * Whether a CORRUPT alarm blocks the command. As in etcd, keys and leases cannot change and nothing expires, but lease
 * checkpoints and keep-alives continue.
 */
function isBlockedWhenCorrupt(command: Command): boolean {
  return command.type === 'txn' ? !isReadOnly(command) : commandTraits[command.type].isBlockedWhenCorrupt;
}
