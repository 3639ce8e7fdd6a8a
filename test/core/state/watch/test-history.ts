/** A `History` that the watch tests write to directly. */

import type { WatchSpec } from '../../../../src/core/state/watch/watcher.ts';
import { NO_LEASE } from '../../../../src/core/store/commands/command.ts';
import { History } from '../../../../src/core/store/mvcc/history.ts';
import { KeyIndex } from '../../../../src/core/store/mvcc/key-index.ts';
import { KeyTable } from '../../../../src/core/store/mvcc/memory/key-table.ts';
import { Revisions } from '../../../../src/core/store/mvcc/revision.ts';

const latin1 = (text: string): Uint8Array => Buffer.from(text, 'latin1');

export interface Change {
  readonly type: 'put' | 'delete';
  readonly key: string;
  readonly value?: string;
}

/** Revision 1 is empty, as in etcd. */
export class TestHistory extends History {
  readonly #index: KeyIndex;
  readonly #written: Change[][] = [];

  constructor() {
    const index = new KeyIndex(new KeyTable());
    super(index, new Revisions());
    this.#index = index;
    this.compact(0);
  }

  /** Appends one revision that holds all `changes`. A key to delete must exist. */
  write(...changes: Change[]): void {
    const modRevision = this.revisions.pending;
    for (const { type, key, value } of changes) {
      const before = this.#index.live(latin1(key));
      const content = {
        key: latin1(key),
        createRevision: type === 'put' ? (before?.createRevision ?? modRevision) : 0,
        modRevision,
        sub: this.revisions.allocateSub(),
        version: type === 'put' ? (before?.version ?? 0) + 1 : 0,
        value: latin1(value ?? ''),
        lease: NO_LEASE,
      };
      this.append(content, key.length, this.#index.append(this.#index.newest(content.key), content, 0));
    }
    this.revisions.commit();
    this.#written.push(changes);
  }

  compact(revision: number): void {
    if (revision === this.compactRevision) return;
    this.revisions.compact(revision);
    this.onCompacted();
    this.dropBelow(revision);
  }

  /** The same changes in another object, as after a snapshot. */
  copy(): TestHistory {
    const copy = new TestHistory();
    for (const changes of this.#written) copy.write(...changes);
    copy.compact(this.compactRevision);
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
