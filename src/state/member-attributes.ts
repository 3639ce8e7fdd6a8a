/** The names and client URLs that members have published. Membership itself is defined by the Raft configuration. */
import type { MemberId } from '../storage/format/entry.ts';
import type { Publish } from './commands/command.ts';
import { isSumOf } from './mvcc/memory-check.ts';
import type { RawRecord } from './schema/fields.ts';
import { type MemberRecord, memberRecord } from './schema/records.ts';
import { WriteQueue } from './schema/write-queue.ts';

export class MemberAttributes {
  readonly #byId = new Map<MemberId, MemberRecord>();
  /** Pending backend writes. */
  readonly records = new WriteQueue();

  /** Ascending by id. */
  list(): MemberRecord[] {
    return [...this.#byId.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  publish(command: Publish): void {
    const record = { id: command.member, name: command.name, clientUrls: command.clientUrls };
    const previous = this.#byId.get(record.id);
    if (previous !== undefined) this.records.subtractFromSum(memberRecord(previous));
    this.#byId.set(record.id, record);
    this.records.putRecord(memberRecord(record));
  }

  retain(memberIds: ReadonlySet<MemberId>): void {
    for (const record of this.list()) {
      if (memberIds.has(record.id)) continue;
      this.#byId.delete(record.id);
      this.records.removeRecord(memberRecord(record));
    }
  }

  /** Whether the attributes in memory still match the hash that `records` updates at each change. A mismatch means corrupt memory. */
  get matchesDigest(): boolean {
    return isSumOf(this.records.sum, this.allRecords());
  }

  allRecords(): RawRecord[] {
    return this.list().map(memberRecord);
  }

  restore(record: MemberRecord): void {
    this.#byId.set(record.id, record);
    this.records.addToSum(memberRecord(record));
  }
}
