/**
 * Tracks the active configuration, which is that of the latest *appended* configuration entry, committed or not (Raft
 * thesis §4.1). Truncating the log also discards the configurations in the removed suffix.
 * Invariants: R10 (quorums use the latest configuration).
 */
import { assert } from '../../../base/assert.ts';
import type { Entry, Index } from '../entry.ts';
import { type Configuration, decodeMembership, type Membership } from './membership.ts';

interface IndexedConfiguration {
  readonly from: Index;
  readonly configuration: Configuration;
  /** Absent at the log's base, because a snapshot header contains only the configuration. */
  readonly membership?: Membership;
}

export class Configurations {
  readonly #history: IndexedConfiguration[];

  /** `configuration` applies from `base` on; `entries` are the log after it. */
  constructor(configuration: Configuration, base: Index, entries: readonly Entry[]) {
    this.#history = [{ from: base, configuration }];
    this.append(entries);
  }

  #last(): IndexedConfiguration {
    return this.#history.at(-1) as IndexedConfiguration;
  }

  get latest(): Configuration {
    return this.#last().configuration;
  }

  /** The membership of `latest`, or undefined if its entry has been applied and compacted. */
  get latestMembership(): Membership | undefined {
    return this.#last().membership;
  }

  /** Index of the entry that holds `latest`, or the base if the log no longer has it. */
  get latestIndex(): Index {
    return this.#last().from;
  }

  /** Records the configurations among newly appended entries. Payloads from peers have already been validated. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.kind !== 'configuration') continue;
      const membership = decodeMembership(entry.payload);
      assert(membership !== undefined, 'R10: a configuration in the log must be readable');
      this.#history.push({ from: entry.index, configuration: membership.configuration, membership });
    }
  }

  /** Discards the configurations at `index` and above. */
  truncateFrom(index: Index): void {
    while (this.#history.length > 1 && this.#last().from >= index) this.#history.pop();
  }

  /** Discards the configurations that were superseded at or before `index`. */
  compact(index: Index): void {
    while (this.#history.length > 1 && (this.#history[1] as IndexedConfiguration).from <= index) this.#history.shift();
  }
}
