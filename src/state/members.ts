/**
 * Members' published names and client URLs (etcd's member attributes). The configuration, which Raft owns, defines the membership itself.
 */
import type { MemberId } from '../store/entry.ts';
import type { Publish } from './command.ts';
import type { Unsealed } from './image-fields.ts';
import { ImageQueue } from './image-queue.ts';
import { type MemberRecord, memberRecord } from './image-records.ts';
import { isSumOf } from './recount.ts';

export class Members {
  readonly #byId = new Map<MemberId, MemberRecord>();
  /** Member records for the image, and their sum. */
  readonly records = new ImageQueue();

  /** Ascending by id. */
  list(): MemberRecord[] {
    return [...this.#byId.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  publish(command: Publish): void {
    const record = { id: command.member, name: command.name, clientUrls: command.clientUrls };
    const before = this.#byId.get(record.id);
    if (before !== undefined) this.records.takeFromSum(memberRecord(before));
    this.#byId.set(record.id, record);
    this.records.putRecord(memberRecord(record));
  }

  /** Drops what members published that are not in `listed`. */
  keep(listed: ReadonlySet<MemberId>): void {
    for (const record of this.list()) {
      if (listed.has(record.id)) continue;
      this.#byId.delete(record.id);
      this.records.removeRecord(memberRecord(record));
    }
  }

  /** Whether the members match their sum. */
  get isSound(): boolean {
    return isSumOf(this.records.sum, this.allRecords());
  }

  /** All current image records. */
  allRecords(): Unsealed[] {
    return this.list().map(memberRecord);
  }

  /** Restores a member from an image. */
  restore(record: MemberRecord): void {
    this.#byId.set(record.id, record);
    this.records.addToSum(memberRecord(record));
  }
}
