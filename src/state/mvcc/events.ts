/** Presents the changes of a revision as watch events. Keys, values and previous values are copied lazily. */
import type { ByteString } from '../../base/bytes.ts';
import type { GrowingList, List } from '../../base/collections/paged-list.ts';
import type { KeyValue } from '../commands/outcome.ts';
import type { DeleteInfo } from './delete-cause.ts';
import type { KeyTable } from './memory/key-table.ts';
import type { KeyVersion } from './memory/key-version.ts';
import { VersionList } from './memory/version-list.ts';
import { toKeyValue } from './results.ts';
import type { Revisions } from './revision.ts';

/** One change of one key. For a deletion, `kv` has only key and `modRevision`; its other fields are zero or empty. */
export interface KvEvent {
  readonly type: 'put' | 'delete';
  /** The key as a byte string, for matching. */
  readonly key: ByteString;
  readonly kv: KeyValue;
  /** The key before this revision, if it had a value that is not compacted. */
  prevKv(): KeyValue | undefined;
  /** The event as delivered to watchers. Equal calls return the same object, so that its encoded form can be shared too. */
  view(withPrevKv: boolean): EventView;
}

/** An event as delivered; `prevKv` is undefined unless requested. */
export interface EventView {
  readonly type: 'put' | 'delete';
  readonly kv: KeyValue;
  readonly prevKv: KeyValue | undefined;
  /** Set for a deletion whose cause is known. */
  readonly deleteInfo?: DeleteInfo;
}

export interface RevisionChanges {
  readonly count: number;
  /** `version` is 0 for a deletion. */
  changeAt(index: number): KeyVersion;
  /** The key's value before the change, if it had one that is not compacted. */
  prevValue(index: number): KeyVersion | undefined;
  eventAt(index: number): KvEvent;
  /** Creates an empty list that stores versions compactly. */
  newList(): GrowingList<KeyVersion | undefined>;
}

interface VersionSource {
  readonly keys: KeyTable;
  readonly revisions: Revisions;
}

/**
 * Returns the key's value at the revision before the change, as etcd does for prev_kv. Returns undefined if the key did not exist, that
 * revision is compacted, or the change creates the key.
 */
function prevValue({ keys, revisions }: VersionSource, change: KeyVersion): KeyVersion | undefined {
  const { modRevision } = change;
  // At or below the compacted revision, earlier versions are unavailable and the key may have been removed, in which case another key may
  // have reused its slot (its index in `KeyTable`).
  if (modRevision <= revisions.compacted || change.createRevision === modRevision) return undefined;
  return keys.valueAt(change.slot, modRevision - 1);
}

export class Changes implements RevisionChanges {
  readonly #versions: List<KeyVersion>;
  readonly #source: VersionSource;

  constructor(versions: List<KeyVersion>, source: VersionSource) {
    this.#versions = versions;
    this.#source = source;
  }

  get count(): number {
    return this.#versions.length;
  }

  changeAt(index: number): KeyVersion {
    return this.#versions.at(index) as KeyVersion;
  }

  prevValue(index: number): KeyVersion | undefined {
    return prevValue(this.#source, this.changeAt(index));
  }

  eventAt(index: number): KvEvent {
    return new VersionEvent(this.changeAt(index), this.#source);
  }

  newList(): GrowingList<KeyVersion | undefined> {
    return new VersionList<KeyVersion | undefined>();
  }
}

/** One watcher's events in a large revision, as references to immutable versions rather than copies. */
export interface LargeRevisionEvents {
  readonly changes: List<KeyVersion>;
  /** The previous value for each change, or undefined if prev_kv was not requested. */
  readonly prevValues: List<KeyVersion | undefined> | undefined;
}

/** Copies the events, for internal consumers. */
export function toEventViews({ changes, prevValues }: LargeRevisionEvents): EventView[] {
  return Array.from({ length: changes.length }, (_, at) => {
    const change = changes.at(at) as KeyVersion;
    const previous = prevValues?.at(at);
    return toEventView(change, toKeyValue(change), previous === undefined ? undefined : toKeyValue(previous));
  });
}

function toEventView(version: KeyVersion, kv: KeyValue, prevKv: KeyValue | undefined): EventView {
  if (version.version > 0) return { type: 'put', kv, prevKv };
  return { type: 'delete', kv, prevKv, ...deleteInfoField(version) };
}

function deleteInfoField({ deleteInfo }: KeyVersion): Pick<EventView, 'deleteInfo'> {
  return deleteInfo === undefined ? {} : { deleteInfo };
}

export class VersionEvent implements KvEvent {
  readonly #version: KeyVersion;
  readonly #source: VersionSource;
  readonly key: ByteString;
  #kv: KeyValue | undefined;
  #previous: KeyValue | undefined;
  #withoutPrevKv: EventView | undefined;
  #withPrevKv: EventView | undefined;

  constructor(version: KeyVersion, source: VersionSource) {
    this.#version = version;
    this.#source = source;
    this.key = version.key;
  }

  get type(): 'put' | 'delete' {
    return this.#version.version > 0 ? 'put' : 'delete';
  }

  get kv(): KeyValue {
    this.#kv ??= toKeyValue(this.#version);
    return this.#kv;
  }

  prevKv(): KeyValue | undefined {
    if (this.#previous !== undefined) return this.#previous;
    const previous = prevValue(this.#source, this.#version);
    if (previous !== undefined) this.#previous = toKeyValue(previous);
    return this.#previous;
  }

  view(withPrevKv: boolean): EventView {
    const { kv } = this;
    this.#withoutPrevKv ??= toEventView(this.#version, kv, undefined);
    if (!withPrevKv) return this.#withoutPrevKv;
    if (this.#withPrevKv === undefined) {
      const prevKv = this.prevKv();
      this.#withPrevKv = prevKv === undefined ? this.#withoutPrevKv : toEventView(this.#version, kv, prevKv);
    }
    return this.#withPrevKv;
  }
}
