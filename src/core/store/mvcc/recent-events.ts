/** Caches the events of revisions, because many watchers read the same revisions at about the same time. */
import type { Sequence } from '../../../base/collections/paged-list.ts';
import { KvEvent, type VersionSource } from './events.ts';
import type { KeyVersion } from './memory/key-version.ts';

const cachedBytesMax = 4 * 1024 * 1024;
/** Overhead charged per event, which limits the cache to about 2,000 events. */
const eventWeightBytes = 2_048;

/** Implemented by `History`. */
interface ChangeSource extends VersionSource {
  versionsAt(revision: number): Sequence<KeyVersion>;
}

export class RecentEvents {
  readonly #source: ChangeSource;
  #byRevision = new Map<number, readonly KvEvent[]>();
  #bytes = 0;

  constructor(source: ChangeSource) {
    this.#source = source;
  }

  at(revision: number): readonly KvEvent[] {
    const cached = this.#byRevision.get(revision);
    if (cached !== undefined) return cached;
    const changes = this.#source.versionsAt(revision);
    if (changes.length === 0) return [];
    const events = [...changes].map((version) => new KvEvent(version, this.#source));
    for (const { keyLength, valueLength } of changes) this.#bytes += eventWeightBytes + keyLength + valueLength;
    // The new events are cached even if they have filled the cache. They are then not counted.
    if (this.#bytes > cachedBytesMax) this.clear();
    this.#byRevision.set(revision, events);
    return events;
  }

  evictThrough(lastRevision: number): void {
    for (const revision of this.#byRevision.keys()) if (revision <= lastRevision) this.#byRevision.delete(revision);
  }

  /** Events that stay for long move to V8's old generation, where they are expensive to collect. So clear early. */
  clear(): void {
    if (this.#byRevision.size > 0) this.#byRevision = new Map();
    this.#bytes = 0;
  }
}
