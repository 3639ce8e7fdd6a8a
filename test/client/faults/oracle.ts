/**
 * The owners of the lock in the newest state that any member has applied. It is read after every step of virtual time,
 * and derived from the documented key layout without the library's code.
 */

import type { Range } from '../../../src/core/store/commands/command.ts';
import type { KeyValue } from '../../../src/core/store/commands/outcome.ts';
import { defaultRange } from '../../../src/core/store/mvcc/range.ts';
import type { TestMember } from '../../../src/testing/member.ts';

export class OwnerOracle {
  readonly #queue: Range;
  #revision = 0;
  #owners: readonly bigint[] = [];
  /** The token of every owner so far. */
  readonly tokens = new Set<bigint>();
  /** How often the owners changed. */
  changes = 0;

  constructor(prefix: string) {
    const rangeEnd = Buffer.from(prefix);
    rangeEnd[rangeEnd.length - 1] = (rangeEnd.at(-1) ?? 0) + 1;
    const oldestFirst = { sortOrder: 'ascend', sortTarget: 'create' } as const;
    this.#queue = { ...defaultRange(Buffer.from(prefix), rangeEnd), ...oldestFirst, keysOnly: true };
  }

  /** Their tokens, oldest first. */
  get owners(): readonly bigint[] {
    return this.#owners;
  }

  owns(token: bigint): boolean {
    return this.#owners.includes(token);
  }

  /** Returns whether the owners have changed since the last call. */
  refresh(members: readonly TestMember[]): boolean {
    let newest: TestMember['node'];
    for (const { node } of members) {
      if (node !== undefined && node.machine.revision > (newest?.machine.revision ?? this.#revision)) newest = node;
    }
    if (newest === undefined) return false;
    this.#revision = newest.machine.revision;
    const found = newest.machine.range(this.#queue);
    const kvs = found.type === 'range' ? found.kvs.filter(isInQueue) : [];
    const count = ownerCount(kvs.map(({ key }) => Buffer.from(key).toString()));
    const owners = kvs.slice(0, count).map(({ createRevision }) => BigInt(createRevision));
    if (owners.join() === this.#owners.join()) return false;
    this.#owners = owners;
    for (const token of owners) this.tokens.add(token);
    this.changes++;
    return true;
  }
}

function isInQueue({ key, lease }: KeyValue): boolean {
  const pattern = new RegExp(`^[^/]+/(bare|(shared:|limit:\\d+:)?${lease.toString(16)}(-[0-9a-f]+)?)$`);
  return pattern.test(Buffer.from(key).toString());
}

/** How many of the oldest keys own the lock. */
export function ownerCount(keys: readonly string[]): number {
  const [tag, limit = 'Infinity'] = /\/(?:shared|limit:(\d+)):/.exec(keys[0] ?? '') ?? [];
  if (tag === undefined) return 1;
  const firstOther = keys.findIndex((key) => !key.includes(tag));
  return Math.min(Number(limit), firstOther < 0 ? keys.length : firstOther);
}
