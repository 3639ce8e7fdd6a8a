/**
 * Go's mutex and election wait by watching the key before theirs. After a reconnect they resume at the last revision
 * that they were told, and fail if that has been compacted. Such a watcher therefore gets progress notifications
 * without asking, which those clients ignore. Its stream also ends if the member is cut off.
 */
import { byteString } from '../../../base/bytes.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import type { WatchSpec } from '../../../core/state/watch/watcher.ts';
import { leaseOfLockKey } from '../../../proto/lock-key.ts';
import type { Outgoing } from '../../../transport/rpc/service.ts';
import type { CallContext } from '../call-context.ts';
import type { HostTimer } from '../host-clock.ts';
import { clientVersionKey } from '../interceptors/clients.ts';
import type { Member } from '../member.ts';
import { rpcError } from '../wire/errors.ts';
import { toInt64 } from '../wire/int64.ts';
import type { ProgressStream, StreamWatcher } from './watchers.ts';

const checkIntervalMs = 1_000;
/** More than a slash, a mode's tag, a lease ID and a serial number. */
const suffixBytesMax = 80;

/** Whether Go's clientv3 watches, from a given revision, a single key that is named as a lock's, with a live lease. */
export function isLockWait({ key, rangeEnd, startRevision }: WatchSpec, ctx: CallContext, { state }: Member): boolean {
  if (rangeEnd.length > 0 || startRevision === 0 || ctx.metadata.get(clientVersionKey) === undefined) return false;
  const id = leaseOfLockKey(byteString(key.subarray(-suffixBytesMax)));
  return id !== undefined && state.lessor.slotOf(id) !== NO_SLOT;
}

/** The watchers of one stream that wait for a lock. */
export class LockWaits {
  readonly #member: Member;
  readonly #stream: ProgressStream;
  /** The last revision that each watcher was told. */
  readonly #revisions = new Map<StreamWatcher, number>();
  readonly #timer: HostTimer;

  constructor(member: Member, stream: ProgressStream, outgoing: Outgoing, { peer }: CallContext) {
    this.#member = member;
    this.#stream = stream;
    this.#timer = member.clock.every(checkIntervalMs, () => {
      // A member that is cut off would never report that the waiter owns the lock. So it ends the stream, and Go's
      // client resumes the watch on another member.
      if (member.isCutOff && this.#revisions.size > 0) outgoing.fail(rpcError('memberLags'));
      else void member.scheduler.runSteps('bulk', this.#sendProgress(), peer);
    });
  }

  add(entry: StreamWatcher): void {
    this.#revisions.set(entry, entry.watcher.spec.startRevision);
  }

  remove(entry: StreamWatcher): void {
    this.#revisions.delete(entry);
  }

  close(): void {
    this.#timer.cancel();
  }

  /** Tells a waiter the current revision before compaction removes the one from which it would resume. */
  *#sendProgress(): Generator<void> {
    const { hub } = this.#member;
    for (const [entry, revision] of this.#revisions) {
      if (this.#stream.isClosed || this.#stream.isBlocked) return;
      if (!isNearCompaction(revision, this.#member) || !hub.canReportProgress(entry.watcher)) continue;
      this.#revisions.set(entry, hub.revision);
      this.#stream.send({ watchId: toInt64(entry.id) });
      yield;
    }
  }
}

/** Whether history is being compacted, and `revision` is no later than its older half. */
function isNearCompaction(revision: number, { state }: Member): boolean {
  const { compactRevision, history } = state;
  if (compactRevision <= 0) return false;
  return revision < compactRevision || 2 * history.countAfter(revision) > history.countAfter(compactRevision);
}
