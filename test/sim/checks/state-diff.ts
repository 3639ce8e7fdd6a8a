/**
 * Compares the state machine with the model. Each `diff` function describes the first difference, or returns undefined.
 */
import { byteString } from '../../../src/base/bytes.ts';
import type { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { LeaseId } from '../../../src/core/store/commands/command.ts';
import type { KeyValue } from '../../../src/core/store/commands/outcome.ts';
import { range, text } from '../../core/state/support/commands.ts';
import type { Model, ModelEvent, ModelValue } from '../../core/state/support/model.ts';
import { toModelResult } from '../../core/state/support/model-format.ts';
import { isEqual, show } from './equal.ts';

/** The expected state of a lease. `lease` is undefined if it must not exist. */
export interface LeaseView {
  readonly id: LeaseId;
  readonly lease: { readonly stamp: number; readonly granted: number; readonly remaining: number } | undefined;
  /** In byte order. */
  readonly keys: readonly string[];
}

export function leaseView(model: Model, id: LeaseId): LeaseView {
  const lease = model.leases.get(id);
  return {
    id,
    lease: lease === undefined ? undefined : { ...lease },
    keys: lease === undefined ? [] : model.keysOf(id),
  };
}

export function diffLease({ lessor }: StateMachine, { id, lease, keys }: LeaseView): string | undefined {
  const slot = lessor.slotOf(id);
  if (lease === undefined) return slot < 0 ? undefined : 'exists, but should not';
  if (slot < 0) return 'is missing';
  if (lessor.stampAt(slot) !== lease.stamp) return `stamp ${lessor.stampAt(slot)}, must be ${lease.stamp}`;
  if (lessor.grantedMsAt(slot) !== lease.granted) {
    return `granted ${lessor.grantedMsAt(slot)}, must be ${lease.granted}`;
  }
  if (lessor.remainingMsAt(slot) !== lease.remaining) {
    return `remaining ${lessor.remainingMsAt(slot)}, must be ${lease.remaining}`;
  }
  const attached = Array.from(lessor.keysAt(slot), (node) => node.key);
  return isEqual(attached, keys) ? undefined : `keys ${show(attached)}, must be ${show(keys)}`;
}

/** The prefix of a difference that concerns only the cause of a deletion. */
export const wrongCause = 'the cause of event';

/** Compares the events of a revision, including their order and previous values. */
export function diffEvents(
  machine: StateMachine,
  revision: number,
  expected: readonly ModelEvent[],
): string | undefined {
  const events = machine.history.eventsAt(revision);
  if (events.length !== expected.length) return `${events.length} events, must be ${expected.length}`;
  for (let i = 0; i < events.length; i++) {
    const [event, want] = [events[i], expected[i] as ModelEvent];
    if (event === undefined || event.type !== want.type || event.key !== want.key) {
      return `event ${i} is a ${event?.type} of ${event?.key}, must be a ${want.type} of ${want.key}`;
    }
    if (want.now === undefined ? event.kv.modRevision !== revision : !matchesValue(event.kv, want.now)) {
      return `event ${i} of ${want.key}: ${show(event.kv)}, must be ${show(want.now)}`;
    }
    const { deleteInfo } = event.view(false);
    if (!isEqual(deleteInfo, want.deleteInfo)) {
      return `${wrongCause} ${i} of ${want.key}: ${show(deleteInfo)}, must be ${show(want.deleteInfo)}`;
    }
    if (event.type === 'delete' && (event.kv.lease !== 0n || event.kv.createRevision !== 0)) {
      return `${wrongCause} ${i} of ${want.key} leaks into the standard etcd fields: ${show(event.kv)}`;
    }
    const before = event.prevKv();
    if (
      before === undefined ? want.before !== undefined : want.before === undefined || !matchesValue(before, want.before)
    ) {
      return `event ${i} of ${want.key} before: ${show(before)}, must be ${show(want.before)}`;
    }
  }
  return undefined;
}

export function matchesValue(kv: KeyValue, want: ModelValue): boolean {
  return (
    kv.createRevision === want.create &&
    kv.modRevision === want.mod &&
    kv.version === want.version &&
    kv.lease === want.lease &&
    byteString(kv.key) === want.key &&
    byteString(kv.value) === want.value
  );
}

/** Compares all observable state. */
export function diffState(machine: StateMachine, model: Model): string | undefined {
  if (machine.revision !== model.revision) return `revision ${machine.revision}, must be ${model.revision}`;
  if (machine.compactRevision !== model.compacted) {
    return `compacted is ${machine.compactRevision}, must be ${model.compacted}`;
  }
  for (const revision of [model.compacted, model.compacted + 1, model.revision]) {
    const difference = diffEvents(machine, revision, model.eventsOf(revision));
    if (difference !== undefined) return `revision ${revision}: ${difference}`;
  }
  const { newest, oldest } = readableRevisions(model);
  for (const revision of new Set([oldest, Math.floor((oldest + newest) / 2)])) {
    const all = range('\0', '\0', { revision });
    const [got, want] = [toModelResult(machine.range(all)), model.range(all)];
    if (!isEqual(got, want)) return `keys at ${revision} ${show(got)}, must be ${show(want)}`;
  }
  const ids = [...model.leases.keys()].sort((a, b) => (a < b ? -1 : 1));
  if (!isEqual(machine.leases(), ids)) return `leases ${show(machine.leases())}, must be ${show(ids)}`;
  for (const id of ids) {
    const difference = diffLease(machine, leaseView(model, id));
    if (difference !== undefined) return `lease ${id}: ${difference}`;
    const keys = machine.lessor.keysOf(id).map(text);
    if (!isEqual(keys, model.keysOf(id))) return `lease ${id}: keys ${show(keys)}`;
  }
  const all = range('\0', '\0');
  const [got, want] = [toModelResult(machine.range(all)), model.range(all)];
  return isEqual(got, want) ? undefined : `keys ${show(got)}, must be ${show(want)}`;
}

function readableRevisions({ compacted, revision }: Model): { readonly oldest: number; readonly newest: number } {
  return { oldest: Math.max(1, compacted), newest: revision };
}
