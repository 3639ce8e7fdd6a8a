/**
 * Reports how long the oldest contended lock has been held, so that an alert fires for a stuck holder. Like
 * `JobMetrics`, it passes over all keys, a bounded part at each scrape, and has no names.
 */
import { byteString, emptyBytes, toBytes } from '../../base/bytes.ts';
import { keysPerStep, type Steps } from '../../base/steps.ts';
import { type LockQueue, QueueBuilder, type StoredKey } from '../../client/listing/queues.ts';
import type { KeyVersion } from '../../core/store/mvcc/memory/key-version.ts';
import { defaultRange } from '../../core/store/mvcc/range.ts';
import { leaseOfLockKey } from '../../proto/lock-key.ts';
import { holderId } from '../api/lock/hold-timer.ts';
import { findHolds, type Hold, type Holder } from '../api/lock/holds.ts';
import type { Member, MemberState } from '../api/member.ts';
import { scanIntervalMsMin, workPerScrapeMax } from './job-metrics.ts';

type Kind = LockQueue['kind'];

interface ContendedHold {
  readonly holder: Holder;
  readonly hold: Hold;
}

const kinds: readonly Kind[] = ['lock', 'read lock', 'semaphore', 'election'];
/** A newer key is left out, because a lock that changes hands quickly has a long history to search. */
const keyAgeMsMin = 5_000;
const rememberedMax = 10_000;
/** Enough for any identity. */
const valueBytesMax = 4_096;
const zero = Uint8Array.of(0);

export class LockMetrics {
  readonly name = 'leasehold_contended_lock_held_seconds';
  readonly #member: Pick<Member, 'clock' | 'holdTimer' | 'scheduler' | 'state'>;
  #pass: { readonly state: MemberState; readonly steps: Steps<void> } | undefined;
  /** The result of the last complete pass. */
  #oldest: ReadonlyMap<Kind, ContendedHold> | undefined;
  #scanAtMs = Number.NEGATIVE_INFINITY;

  constructor(member: Pick<Member, 'clock' | 'holdTimer' | 'scheduler' | 'state'>) {
    this.#member = member;
  }

  async get(): Promise<{ name: string; help: string; type: string; values: readonly object[] }> {
    const { scheduler, clock } = this.#member;
    if (clock.nowMs() >= this.#scanAtMs) {
      this.#scanAtMs = Number.POSITIVE_INFINITY;
      try {
        await scheduler.runSteps('background', this.#continuePass());
      } finally {
        this.#scanAtMs = clock.nowMs() + scanIntervalMsMin;
      }
    }
    const help = `The longest time for which a present holder has held a lock that has waiters, by kind: ${kinds.join(', ')}. Updated like leasehold_jobs.`;
    const oldest = this.#oldest;
    const values = oldest && kinds.map((kind) => ({ labels: { kind }, value: this.#seconds(oldest.get(kind)) }));
    return { name: this.name, help, type: 'gauge', values: values ?? [] };
  }

  /** 0 if the holder has gone since the pass. */
  #seconds(contended: ContendedHold | undefined): number {
    if (contended === undefined) return 0;
    const { holder, hold } = contended;
    if (findVersion(this.#member.state, toBytes(holder.key))?.createRevision !== holder.token) return 0;
    return this.#member.holdTimer.measure(holder, hold).heldMs / 1_000;
  }

  *#continuePass(): Steps<void> {
    for (let work = 0; work < workPerScrapeMax; work += keysPerStep) {
      yield;
      // Installing a snapshot replaces the state.
      const { state } = this.#member;
      if (this.#pass?.state !== state) this.#pass = { state, steps: this.#runPass(state) };
      if (this.#pass.steps.next().done !== true) continue;
      this.#pass = undefined;
      return;
    }
  }

  *#runPass(state: MemberState): Steps<void> {
    const { holdTimer } = this.#member;
    const builder = new QueueBuilder(0);
    const oldest = new Map<Kind, ContendedHold>();
    const remembered = new Map<string, Hold>();
    for (let from: Uint8Array | undefined = zero; from !== undefined;) {
      const keys = readKeys(state, from);
      const queues = keys.flatMap((key) => builder.add(key));
      from = keys.length < keysPerStep ? undefined : Buffer.concat([(keys.at(-1) as StoredKey).key, zero]);
      if (from === undefined) queues.push(...builder.finish());
      for (const { kind, holders, waiters } of queues) {
        const [first] = holders;
        if (first === undefined || waiters.length === 0) continue;
        const holder = { key: byteString(first.key), token: Number(first.token) };
        const hold = yield* this.#findHold(state, holder);
        if (hold === undefined) continue;
        if (remembered.size < rememberedMax) remembered.set(holderId(holder), hold);
        if (hold.latest < (oldest.get(kind)?.hold.latest ?? Number.POSITIVE_INFINITY)) {
          oldest.set(kind, { holder, hold });
        }
      }
      yield;
    }
    this.#oldest = oldest;
    holdTimer.remembered = remembered;
  }

  /** Undefined if the holder is new or has gone. */
  *#findHold(state: MemberState, holder: Holder): Steps<Hold | undefined> {
    const { holdTimer, clock } = this.#member;
    const known = holdTimer.remembered.get(holderId(holder));
    if (known !== undefined) return known;
    if (clock.nowMs() - holdTimer.times.committedByMs(holder.token) < keyAgeMsMin) return undefined;
    const [hold] = yield* findHolds(state, holder.key.slice(0, holder.key.lastIndexOf('/') + 1), [holder]);
    return hold?.deleted === Number.POSITIVE_INFINITY && hold.latest <= state.revision ? hold : undefined;
  }
}

/** Reads the keys of one step. Only those of locks get a value, which tells an election from a lock. */
function readKeys(state: MemberState, from: Uint8Array): readonly StoredKey[] {
  const result = state.range({ ...defaultRange(from, zero), limit: keysPerStep, keysOnly: true });
  return ('reason' in result ? [] : result.kvs).map(({ key, lease, createRevision, modRevision }) => {
    const version = leaseOfLockKey(byteString(key)) === undefined ? undefined : findVersion(state, key);
    return {
      key,
      value: version?.valueBytes.subarray(0, valueBytesMax) ?? emptyBytes,
      lease,
      createRevision: BigInt(createRevision),
      modRevision: BigInt(modRevision),
    };
  });
}

function findVersion(state: MemberState, key: Uint8Array): KeyVersion | undefined {
  const found = state.findKey(defaultRange(key));
  return 'reason' in found ? undefined : found.versions.at(0);
}
