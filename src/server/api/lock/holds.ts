/**
 * Finds in the history the revision at which a lock was granted. That is the creation of the holder's key, or the
 * deletion of the last older key that it had to wait for.
 */
import type { ByteString } from '../../../base/bytes.ts';
import { keysPerStep, PauseCounter, type Steps } from '../../../base/steps.ts';
import type { StateMachine } from '../../../core/state/state-machine.ts';
import type { KeySlot } from '../../../core/store/mvcc/memory/key-version.ts';
import { type LockMode, parseLockKey } from '../../../proto/lock-key.ts';
import { bisect } from './bisect.ts';

type StoredState = Pick<StateMachine, 'revision' | 'compactRevision' | 'newestVersionsFrom'> & {
  readonly history: Pick<StateMachine['history'], 'keys'>;
};

export interface Holder {
  readonly key: ByteString;
  readonly token: number;
}

/** The revisions during which a key held its lock. */
export interface Hold {
  /** The bounds of the grant's revision. They are equal if it is known. */
  readonly earliest: number;
  readonly latest: number;
  /** The key's deletion; infinity if it still exists. */
  readonly deleted: number;
}

/** A key from its creation to its deletion. */
interface Lifetime {
  readonly key: ByteString;
  /** Undefined for data, and for the keys of longer names. */
  readonly mode: LockMode | undefined;
  readonly created: number;
  readonly deleted: number;
}

/** Most locks have few keys, and a page continues beyond them. */
const firstPageKeys = 8;
const never = Number.POSITIVE_INFINITY;
/** The end of a key of etcd's own clients, which has neither a mode nor a serial number. */
const etcdKeyPattern = /\/-?[0-9a-f]+$/;

/** `prefix` is the `NAME/` of all `holders`. The result is undefined for one that has not held the lock. */
export function* findHolds(
  state: StoredState,
  prefix: ByteString,
  holders: readonly Holder[],
): Steps<readonly (Hold | undefined)[]> {
  const tokens = holders.map(({ token }) => token).sort((a, b) => a - b);
  const lifetimes: Lifetime[] = [];
  for (let from = prefix, size = firstPageKeys; ; size = keysPerStep) {
    const page = state.newestVersionsFrom(from, size).filter(({ key }) => key.startsWith(prefix));
    for (const { slot } of page) lifetimes.push(...lifetimesAt(state, slot, prefix, tokens));
    if (page.length < size) break;
    from = `${page.at(-1)?.key}\0`;
    yield;
  }
  const pauses = new PauseCounter(keysPerStep);
  const holds: (Hold | undefined)[] = [];
  for (const holder of holders) {
    holds.push(toHold(state, holder, lifetimes));
    if (pauses.due(1 + (lifetimes.length >>> 4))) yield;
  }
  return holds;
}

/** Returns the lifetimes of a key that include one of the ascending `tokens`. */
function lifetimesAt(state: StoredState, slot: KeySlot, prefix: ByteString, tokens: readonly number[]): Lifetime[] {
  const { keys } = state.history;
  const count = keys.count(slot);
  const lifetimes: Lifetime[] = [];
  for (let at = Math.max(0, keys.firstAfter(slot, tokens[0] as number) - 1); at < count; at++) {
    const { createRevision: created } = keys.versionAt(slot, at);
    if (created > (tokens.at(-1) as number)) break;
    // A tombstone has no create revision.
    if (created === 0) continue;
    at = bisect(at, count, (index) => keys.versionAt(slot, index).createRevision !== created);
    const deletion = at < count ? keys.versionAt(slot, at).modRevision : never;
    // A command that is partly applied does not count yet.
    const deleted = deletion > state.revision ? never : deletion;
    const nextToken = tokens[bisect(0, tokens.length, (index) => (tokens[index] as number) >= created)] as number;
    if (nextToken >= deleted) continue;
    const { key, lease, version } = keys.versionAt(slot, at - 1);
    const mode = key.includes('/', prefix.length) ? undefined : parseLockKey(key, lease, version > 1);
    lifetimes.push({ key, mode, created, deleted });
  }
  return lifetimes;
}

function toHold(state: StoredState, { key, token }: Holder, lifetimes: readonly Lifetime[]): Hold | undefined {
  const own = lifetimes.find((each) => each.created === token && each.key === key);
  if (own?.mode === undefined) return undefined;
  const { capacity } = own.mode;
  let [earliest, lastUnrelated] = [token, token];
  const sameMode: number[] = [];
  for (const { mode, created, deleted } of lifetimes) {
    if (created >= token) continue;
    if (mode === undefined) lastUnrelated = Math.max(lastUnrelated, deleted);
    else if (mode.capacity === capacity) sameMode.push(deleted);
    else earliest = Math.max(earliest, deleted);
  }
  // The lock was handed over to it when fewer than `capacity` older keys of its mode remained.
  if (sameMode.length >= capacity) {
    earliest = Math.max(earliest, Float64Array.from(sameMode).sort().at(-capacity) as number);
  }
  if (earliest >= own.deleted) return undefined;
  // Go's mutex waits for every older key under the prefix. The Lock service, whose keys look the same, does not.
  const latest = Math.max(earliest, etcdKeyPattern.test(key) ? lastUnrelated : 0, state.compactRevision);
  return { earliest, latest, deleted: own.deleted };
}
