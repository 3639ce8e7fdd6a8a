/** The names and client URLs that members have published. Membership itself is defined by the Raft configuration. */
import type { MemberId } from '../raft/entry.ts';
import type { Publish } from '../store/commands/command.ts';
import type { RawRecord } from '../store/records/fields.ts';
import { type MemberRecord, memberRecord } from '../store/records/records.ts';
import { SmallStore } from '../store/records/small-store.ts';

export class MemberAttributes extends SmallStore {
  readonly #byId = new Map<MemberId, MemberRecord>();

  /** Ascending by id. */
  list(): MemberRecord[] {
    return [...this.#byId.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  publish(command: Publish): void {
    const record = { id: command.member, name: command.name, clientUrls: command.clientUrls };
    const previous = this.#byId.get(record.id);
    this.#byId.set(record.id, record);
    this.records.putRecord(memberRecord(record), previous && memberRecord(previous));
  }

  retain(memberIds: ReadonlySet<MemberId>): void {
    for (const record of this.list()) {
      if (memberIds.has(record.id)) continue;
      this.#byId.delete(record.id);
      this.records.removeRecord(memberRecord(record));
    }
  }

  allRecords(): RawRecord[] {
    return this.list().map(memberRecord);
  }

  restore(record: MemberRecord): void {
    this.#byId.set(record.id, record);
    this.records.addToSum(memberRecord(record));
  }
}
