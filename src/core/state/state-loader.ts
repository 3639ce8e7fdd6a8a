/**
 * Builds a state machine from the records of a backend or snapshot. Records are added incrementally, so the caller can
 * do other work in between. The loader verifies order, checksums, references and the digest, and returns corruption as
 * a value.
 * Invariants: D3 (replay is idempotent), S2 (corrupt data is never used).
 */

import { assert } from '../../base/assert.ts';
import { runToCompletion } from '../../base/steps.ts';
import type { BackendRecord, RecordOrPack, RecordStream } from '../store/backend.ts';
import { LoadedVersions } from '../store/load/loaded-versions.ts';
import { countRecords, recordsByteLength } from '../store/records/contiguous-record.ts';
import { RecordPack } from '../store/records/record-pack.ts';
import { BackendCorruption, BackendVerifier } from '../store/records/verifier.ts';
import { StateMachine } from './state-machine.ts';

/** Each record costs one work unit (see `base/load-steps.ts`), plus one per this many bytes. */
const smallRecordBytes = 512;
/** The work units of one step in which the teams' keys are counted. */
const countingStepWork = 200;
const inconsistentKeys: Readonly<BackendCorruption> = new BackendCorruption('key records are inconsistent');

/** A loader is single-use, and must be discarded after it reports corruption. */
export class StateLoader {
  readonly #machine: StateMachine;
  readonly #versions: LoadedVersions;
  readonly #verifier = new BackendVerifier();
  /** The first inconsistency between records. It is reported last, because errors from the verifier take precedence. */
  #inconsistency: BackendCorruption | undefined;

  /** `seed` is passed to `StateMachine`, and `runSize` to `LoadedVersions`. */
  constructor(seed?: number, runSize?: number) {
    this.#machine = new StateMachine(seed);
    this.#versions = new LoadedVersions(this.#machine.keyTable.blocks, runSize);
  }

  /** Adds the next record or pack, in key order. Does not retain its memory. */
  add(item: RecordOrPack): BackendCorruption | undefined {
    if (!(item instanceof RecordPack)) return this.#addRecord(item);
    const corruption = this.#verifier.check(item);
    if (corruption === undefined && !this.#versions.addPack(item)) this.#inconsistency ??= inconsistentKeys;
    return corruption;
  }

  #addRecord(record: BackendRecord): BackendCorruption | undefined {
    const decoded = this.#verifier.read(record);
    if (decoded instanceof BackendCorruption) return decoded;
    if (this.#inconsistency !== undefined) return undefined;
    if (decoded.type === 'meta') {
      if (!this.#machine.restoreMeta(decoded.meta)) {
        this.#inconsistency = new BackendCorruption('the sweep position is invalid');
      }
    } else if (decoded.type === 'lease') {
      if (!this.#machine.lessor.restore(decoded)) {
        return new BackendCorruption('a lease is out of bounds, or appears twice');
      }
    } else if (decoded.type === 'version') {
      if (!this.#versions.add(decoded)) this.#inconsistency = inconsistentKeys;
    } else if (decoded.type === 'member') this.#machine.memberAttributes.restore(decoded);
    else if (decoded.type === 'alarms') this.#machine.alarms.restore(decoded.raised);
    else if (decoded.type === 'auth') this.#machine.users.restore(decoded);
    else if (decoded.type === 'scalar') this.#machine.scalars.restore(decoded);
    return undefined;
  }

  /** Completes the load after the last record. Yields work units. */
  *finishInSteps(): Generator<number, StateMachine | BackendCorruption> {
    const machine = this.#machine;
    const meta = this.#verifier.finish();
    if (meta instanceof BackendCorruption) return meta;
    const { sums } = this.#verifier;
    if (this.#inconsistency !== undefined) return this.#inconsistency;
    if (!machine.lessor.finishRestore(meta.stamps, sums.lease)) {
      return new BackendCorruption('a lease has a stamp that was never issued');
    }
    if (!(yield* machine.restoreKeys(this.#versions, sums.version))) return inconsistentKeys;
    for (const _ of machine.teamUsage.addUsers(machine.users.userNames())) yield countingStepWork;
    assert(machine.digest() === meta.digest, 'D3: a restored state must match the stored digest');
    return machine;
  }

  finish(): StateMachine | BackendCorruption {
    return runToCompletion(this.finishInSteps());
  }
}

/**
 * Loads a state machine. Each step yields its work units, or 0 if the next record is not available yet. The caller may
 * abandon it at any step.
 */
export function* loadStateInSteps(
  records: RecordStream,
  seed?: number,
  runSize?: number,
): Generator<number, StateMachine | BackendCorruption> {
  const loader = new StateLoader(seed, runSize);
  for (const record of records) {
    const corruption = record === undefined ? undefined : loader.add(record);
    if (corruption !== undefined) return corruption;
    yield record === undefined ? 0 : countRecords(record) + Math.floor(recordsByteLength(record) / smallRecordBytes);
  }
  return yield* loader.finishInSteps();
}

export function loadState(records: Iterable<BackendRecord>, seed?: number): StateMachine | BackendCorruption {
  return runToCompletion(loadStateInSteps(records, seed));
}
