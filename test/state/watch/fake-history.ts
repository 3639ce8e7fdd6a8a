/** A minimal `EventHistory` for the watch tests. */

import { PagedList } from '../../../src/base/collections/paged-list.ts';
import { NO_LEASE } from '../../../src/state/commands/command.ts';
import type { KeyValue } from '../../../src/state/commands/outcome.ts';
import type { EventView, KvEvent, RevisionChanges } from '../../../src/state/mvcc/events.ts';
import type { KeyVersion } from '../../../src/state/mvcc/memory/key-version.ts';
import { createDetachedVersion } from '../../../src/state/mvcc/memory/version-writer.ts';
import type { EventHistory, WatchSpec } from '../../../src/state/watch/watcher.ts';

const latin1 = (text: string): Uint8Array => Buffer.from(text, 'latin1');

export interface FakeChange {
  readonly type: 'put' | 'delete';
  readonly key: string;
  readonly value?: string;
}

/** Revision 1 is empty, as in etcd. */
export class FakeHistory implements EventHistory {
  readonly clearEventCache = (): void => undefined;
  revision = 1;
  compactRevision = 0;
  readonly #events = new Map<number, KvEvent[]>();
  readonly #now = new Map<string, KeyValue>();

  /** Appends one revision that holds all `changes`. */
  append(...changes: FakeChange[]): void {
    this.revision++;
    const events: KvEvent[] = [];
    for (const { type, key, value } of changes) {
      const before = this.#now.get(key);
      const kv: KeyValue = {
        key: latin1(key),
        createRevision: type === 'put' ? (before?.createRevision ?? this.revision) : 0,
        modRevision: this.revision,
        version: type === 'put' ? (before?.version ?? 0) + 1 : 0,
        value: latin1(value ?? ''),
        lease: NO_LEASE,
      };
      if (type === 'put') this.#now.set(key, kv);
      else this.#now.delete(key);
      const view = (withPrevKv: boolean): EventView => ({ type, kv, prevKv: withPrevKv ? before : undefined });
      events.push({ type, key, kv, prevKv: () => before, view });
    }
    this.#events.set(this.revision, events);
  }

  compact(revision: number): void {
    this.compactRevision = revision;
    for (const at of this.#events.keys()) if (at < revision) this.#events.delete(at);
  }

  eventsAt(revision: number): readonly KvEvent[] {
    return this.#events.get(revision) ?? [];
  }

  changeCount(revision: number): number {
    return this.eventsAt(revision).length;
  }

  changesAt(revision: number): RevisionChanges {
    const events = this.eventsAt(revision);
    const stored = (kv: KeyValue): KeyVersion => createDetachedVersion({ ...kv, sub: 0 });
    const eventAt = (index: number): KvEvent => events[index] as KvEvent;
    return {
      count: events.length,
      eventAt,
      newList: () => new PagedList(),
      changeAt: (index) => stored(eventAt(index).kv),
      prevValue: (index) => {
        const before = eventAt(index).prevKv();
        return before === undefined ? undefined : stored(before);
      },
    };
  }

  /** The same records in another object, as after a snapshot. */
  copy(): FakeHistory {
    const copy = new FakeHistory();
    copy.revision = this.revision;
    copy.compactRevision = this.compactRevision;
    for (const [revision, events] of this.#events) copy.#events.set(revision, events);
    for (const [key, kv] of this.#now) copy.#now.set(key, kv);
    return copy;
  }
}

/** Builds a spec from strings, with all options off by default. */
export function spec(key: string, rangeEnd = '', rest: Partial<WatchSpec> = {}): WatchSpec {
  return {
    key: latin1(key),
    rangeEnd: latin1(rangeEnd),
    startRevision: 0,
    noPut: false,
    noDelete: false,
    prevKv: false,
    ...rest,
  };
}
