/** Assertions that compare the state machine with the model. */
import { expect } from 'vitest';
import type { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { range, text } from './commands.ts';
import type { Model, ModelEvent } from './model.ts';
import { modelValue, toModelResult } from './model-format.ts';

export function readEvents(machine: StateMachine, revision: number): ModelEvent[] {
  return machine.history.eventsAt(revision).map((event) => {
    const before = event.prevKv();
    const now = modelValue(event.kv);
    expect(event.key).toBe(now.key);
    expect(now.mod).toBe(revision);
    if (event.type === 'delete') {
      expect(now).toEqual({ key: now.key, value: '', create: 0, mod: revision, version: 0, lease: 0n });
    }
    return {
      type: event.type,
      key: now.key,
      now: event.type === 'put' ? now : undefined,
      before: before === undefined ? undefined : modelValue(before),
      deleteInfo: event.view(true).deleteInfo,
    };
  });
}

/** By member, then NOSPACE before CORRUPT, as in etcd's enumeration. */
function alarmOrder(alarm: string): number {
  const [member, kind] = alarm.split('/') as [string, string];
  return Number(member) * 2 + (kind === 'corrupt' ? 1 : 0);
}

/** Compares all observable state. `label` appears in failure messages. */
export function expectMatchesModel(machine: StateMachine, model: Model, label: string): void {
  expect(machine.revision, label).toBe(model.revision);
  expect([machine.compactRevision, machine.compaction.position], label).toEqual([model.compacted, model.sweepAt]);
  expect(machine.sizeBytes, label).toBe(model.sizeBytes);
  expect(machine.liveBytes, label).toBe(model.liveBytes);
  expect(machine.keyCount, label).toBe(model.keys.size);
  const ids = [...model.leases.keys()].sort((a, b) => (a < b ? -1 : 1));
  expect(machine.leases(), label).toEqual(ids);
  expect(machine.lessor.count, label).toBe(ids.length);
  let attached = 0;
  for (const [id, lease] of model.leases) {
    const slot = machine.lessor.slotOf(id);
    expect(machine.lessor.isLive(slot), label).toBe(true);
    expect(machine.lessor.idAt(slot), label).toBe(id);
    const { stamp, granted, remaining } = lease;
    expect(
      [machine.lessor.stampAt(slot), machine.lessor.grantedMsAt(slot), machine.lessor.remainingMsAt(slot)],
      label,
    ).toEqual([stamp, granted, remaining]);
    const keys = model.keysOf(id);
    expect(machine.lessor.keysOf(id).map(text), label).toEqual(keys);
    expect(machine.lessor.keyCountAt(slot), label).toBe(keys.length);
    attached += keys.length;
  }
  expect(machine.lessor.attachedKeyCount, label).toBe(attached);
  const members = [...model.members]
    .map(([id, attributes]) => ({ id, ...attributes }))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  expect(machine.memberAttributes.list(), label).toEqual(members);
  const alarms = machine.alarms.list().map(({ member, kind }) => `${member}/${kind}`);
  expect(alarms, label).toEqual([...model.alarms].sort((a, b) => alarmOrder(a) - alarmOrder(b)));
  for (let revision = Math.max(1, model.revision - 4); revision <= model.revision; revision++) {
    const all = range('\0', '\0', { revision });
    expect(toModelResult(machine.range(all)), label).toEqual(model.range(all));
    expect(readEvents(machine, revision), label).toEqual(model.eventsOf(revision));
  }
}
