/** Presents the changes of a revision as watch events. Keys, values and previous values are copied lazily. */
import type { ByteString } from '../../../base/bytes.ts';
import type { List } from '../../../base/collections/paged-list.ts';
import type { KeyValue } from '../commands/outcome.ts';
import type { DeleteInfo } from './delete-cause.ts';
import type { KeyTable } from './memory/key-table.ts';
import type { KeyVersion } from './memory/key-version.ts';
import { toKeyValue } from './results.ts';
import type { Revisions } from './revision.ts';

/** An event as delivered; `prevKv` is undefined unless requested. */
export interface EventView {
  readonly type: 'put' | 'delete';
  readonly kv: KeyValue;
  readonly prevKv: KeyValue | undefined;
  /** Set for a deletion whose cause is known. */
  readonly deleteInfo?: DeleteInfo;
}

/** Implemented by `History`. */
export interface VersionSource {
  readonly keys: KeyTable;
  readonly revisions: Revisions;
}

/**
 * Returns the key's value at the revision before the change, as etcd does for prev_kv. Returns undefined if the key did
 * not exist, that revision is compacted, or the change creates the key.
 */
export function prevValue({ keys, revisions }: VersionSource, change: KeyVersion): KeyVersion | undefined {
  const { modRevision } = change;
  // At or below the compacted revision, earlier versions are unavailable and the key may have been removed, in which
  // case another key may have reused its slot.
  if (modRevision <= revisions.compacted || change.createRevision === modRevision) return undefined;
  return keys.valueAt(change.slot, modRevision - 1);
}

/** One watcher's events in a large revision, as references to immutable versions rather than copies. */
export interface LargeRevisionEvents {
  readonly changes: List<KeyVersion>;
  /** The previous value for each change, or undefined if prev_kv was not requested. */
  readonly prevValues: List<KeyVersion | undefined> | undefined;
}

/** Copies the events, for watchers inside the server, such as an election observer. */
export function toEventViews({ changes, prevValues }: LargeRevisionEvents): EventView[] {
  return Array.from({ length: changes.length }, (_, at) => {
    const change = changes.at(at) as KeyVersion;
    const previous = prevValues?.at(at);
    return toEventView(change, toKeyValue(change), previous === undefined ? undefined : toKeyValue(previous));
  });
}

function toEventView(version: KeyVersion, kv: KeyValue, prevKv: KeyValue | undefined): EventView {
  if (version.version > 0) return { type: 'put', kv, prevKv };
  const { deleteInfo } = version;
  return deleteInfo === undefined ? { type: 'delete', kv, prevKv } : { type: 'delete', kv, prevKv, deleteInfo };
}

/** One change of one key. For a deletion, `kv` has only key and `modRevision`; its other fields are zero or empty. */
export class KvEvent {
  readonly #version: KeyVersion;
  readonly #source: VersionSource;
  readonly key: ByteString;
  #kv: KeyValue | undefined;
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
    const previous = prevValue(this.#source, this.#version);
    return previous === undefined ? undefined : toKeyValue(previous);
  }

  /** The event as delivered to watchers. Equal calls return the same object, so that its encoding can be shared too. */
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
