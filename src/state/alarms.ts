/**
 * The raised alarms, by member and kind, and the commands they refuse (etcd: alarm store, applierV3Capped, applierV3Corrupt). Replicated:
 * every member refuses the same, at apply. An alarm stays raised until it is disarmed, even if its cause is gone. The code that raises
 * alarms is elsewhere. Keeps S5, D1.
 */
import { unreachable } from '../base/assert.ts';
import { alarmsMax } from '../base/limits.ts';
import type { MemberId } from '../store/entry.ts';
import type { RaisedAlarm } from './alarm-record.ts';
import type { Alarm, AlarmKind, Command } from './command.ts';
import { grows } from './growth.ts';
import type { Unsealed } from './image-fields.ts';
import { ImageQueue } from './image-queue.ts';
import { alarmsRecord } from './image-records.ts';
import { type Refused, refused } from './kv.ts';
import type { DoneResult, Refusal } from './outcome.ts';
import { isSumOf } from './recount.ts';
import { isReadOnly } from './txn.ts';

export class Alarms {
  /** Ascending by member, then by kind. */
  #raised: readonly RaisedAlarm[] = [];
  #recorded = false;
  /** The single record of all alarms, for the image, and its sum. */
  readonly records = new ImageQueue();

  /** Ascending by member, then by kind. */
  list(): readonly RaisedAlarm[] {
    return this.#raised;
  }

  /** Whether any member has raised an alarm of this kind. */
  has(kind: AlarmKind): boolean {
    return this.#raised.some((alarm) => alarm.kind === kind);
  }

  /** Whether this member has raised an alarm of this kind. */
  hasOf(member: MemberId, kind: AlarmKind): boolean {
    return this.#raised.some((alarm) => alarm.member === member && alarm.kind === kind);
  }

  /** Raises or disarms an alarm; `touched` is 0 if nothing changed. */
  apply({ action, member, kind }: Alarm): DoneResult | Refused {
    const raised = this.hasOf(member, kind);
    if (raised === (action === 'activate')) return { type: 'done', touched: 0 };
    if (action === 'activate' && this.#raised.length >= alarmsMax) return refused('tooManyAlarms');
    const others = this.#raised.filter((alarm) => alarm.member !== member || alarm.kind !== kind);
    this.#set(action === 'activate' ? [...others, { member, kind }] : others);
    return { type: 'done', touched: 1 };
  }

  /** Disarms the alarms of members that are not in `listed`. */
  keep(listed: ReadonlySet<MemberId>): void {
    const kept = this.#raised.filter(({ member }) => listed.has(member));
    if (kept.length < this.#raised.length) this.#set(kept);
  }

  /** The reason for which a raised alarm refuses a command; `corrupt` takes precedence. */
  refusalOf(command: Command): Refusal | undefined {
    if (this.#raised.length === 0) return undefined;
    if (this.has('corrupt') && isFrozen(command)) return 'corrupt';
    if (this.has('noSpace') && grows(command)) return 'noSpace';
    return undefined;
  }

  /** Whether the alarms match their sum. */
  get isSound(): boolean {
    return isSumOf(this.records.sum, this.allRecords());
  }

  /** All current image records. */
  allRecords(): Unsealed[] {
    return this.#recorded ? [alarmsRecord(this.#raised)] : [];
  }

  /** Restores the alarms from an image. */
  restore(raised: readonly RaisedAlarm[]): void {
    this.#raised = raised;
    this.#recorded = true;
    this.records.addToSum(alarmsRecord(raised));
  }

  #set(raised: readonly RaisedAlarm[]): void {
    if (this.#recorded) this.records.takeFromSum(alarmsRecord(this.#raised));
    this.#recorded = true;
    this.#raised = [...raised].sort(compareAlarms);
    this.records.putRecord(alarmsRecord(this.#raised));
  }
}

/** The order of the record: by member, then by kind. */
function compareAlarms(a: RaisedAlarm, b: RaisedAlarm): number {
  if (a.member !== b.member) return a.member < b.member ? -1 : 1;
  return a.kind === b.kind ? 0 : a.kind === 'noSpace' ? -1 : 1;
}

/**
 * Whether a CORRUPT alarm refuses the command. While members disagree, no key or lease changes, and nothing expires, as in etcd;
 * checkpoints are still recorded, and keep-alives answered.
 */
function isFrozen(command: Command): boolean {
  switch (command.type) {
    case 'grant':
    case 'revoke':
    case 'put':
    case 'deleteRange':
    case 'expire':
    case 'compact':
      return true;
    case 'txn':
      return !isReadOnly(command);
    case 'checkpoint':
    case 'clear':
    case 'publish':
    case 'alarm':
    case 'sweep':
    case 'changeMember':
    case 'authChange':
    case 'raise':
    case 'bump':
    case 'freeze':
    case 'frozen':
      return false;
    default:
      return unreachable(command);
  }
}
