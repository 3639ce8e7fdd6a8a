/**
 * Counts the quota bytes of each team's keys (docs/internals/space.md#teams). The counts follow from the keys and the
 * users, so they are neither stored nor part of the digest, and no command's outcome depends on them. Nothing is
 * counted while there is no team.
 * Invariants: A4 (one team's data never stops another's locks).
 */
import type { ByteString } from '../../base/bytes.ts';
import { keysPerStep, PauseCounter, type Steps } from '../../base/steps.ts';
import { isCoordinationKey } from '../../proto/coordination-key.ts';
import { parseTeamUser, teamNamespace } from '../../proto/team.ts';
import type { KeyIndex } from './mvcc/key-index.ts';
import type { KeyVersion } from './mvcc/memory/key-version.ts';
import { quotaSize, versionQuotaBytes } from './quota.ts';

export class KeyUsage {
  liveBytes = 0;
  /** All versions, and the tombstones that deleting the live keys would add. */
  retainedBytes = 0;
}

/** A team, or all that belongs to no team. */
export interface Owner {
  readonly number: number | undefined;
  readonly users: Set<string>;
  readonly data: KeyUsage;
  /** The keys of locks, elections, jobs and partitions. */
  readonly coordination: KeyUsage;
}

const newOwner = (number?: number): Owner => ({
  number,
  users: new Set(),
  data: new KeyUsage(),
  coordination: new KeyUsage(),
});

export class TeamUsage {
  /** By name. */
  readonly teams = new Map<string, Owner>();
  others = newOwner();
  /** The sum over all owners. */
  retainedBytes = 0;
  readonly #index: KeyIndex;

  constructor(index: KeyIndex) {
    this.#index = index;
  }

  ownerOf(key: ByteString): Owner {
    return this.teams.get(key.slice(0, Math.max(0, key.indexOf('/')))) ?? this.others;
  }

  /** `previous` is the key's version before `added`, if any. */
  onAdded(added: KeyVersion, previous: KeyVersion | undefined): void {
    if (this.teams.size === 0) return;
    const usage = this.#usageOf(added.key);
    usage.liveBytes += liveSize(added) - liveSize(previous);
    this.#retain(usage, quotaSize(added) + tombstoneSize(added) - tombstoneSize(previous));
  }

  onSwept(version: KeyVersion): void {
    if (this.teams.size > 0) this.#retain(this.#usageOf(version.key), -quotaSize(version));
  }

  /** Counts the keys that the users' new teams already have. No key may change between the steps. */
  *addUsers(names: readonly string[]): Steps<void> {
    const hadTeams = this.teams.size > 0;
    for (const name of names) {
      const user = parseTeamUser(name);
      if (user === undefined || user.team.includes('/')) continue;
      const isNew = !this.teams.has(user.team);
      this.teams.getOrInsertComputed(user.team, () => newOwner(user.number)).users.add(name);
      if (isNew && hadTeams) yield* this.#count(teamNamespace(user.team), this.others);
    }
    if (!hadTeams && this.teams.size > 0) yield* this.#count('');
  }

  /** The keys of a team without users belong to no team. */
  removeUser(name: string): void {
    const team = parseTeamUser(name)?.team ?? '';
    const owner = this.teams.get(team);
    if (owner === undefined || !owner.users.delete(name) || owner.users.size > 0) return;
    this.teams.delete(team);
    for (const kind of ['data', 'coordination'] as const) {
      this.others[kind].liveBytes += owner[kind].liveBytes;
      this.others[kind].retainedBytes += owner[kind].retainedBytes;
    }
    if (this.teams.size === 0) [this.others, this.retainedBytes] = [newOwner(), 0];
  }

  /** Adds the keys with the prefix to their owners, and takes them from `former`. */
  *#count(prefix: ByteString, former?: Owner): Steps<void> {
    const { keys } = this.#index;
    const pauses = new PauseCounter(keysPerStep);
    for (const newest of this.#index.newestWithPrefix(prefix)) {
      const { key, slot } = newest;
      let retainedBytes = tombstoneSize(newest);
      for (let at = keys.count(slot) - 1; at >= 0; at--) {
        retainedBytes += quotaSize(keys.versionAt(slot, at));
        if (pauses.due()) yield;
      }
      const add = (usage: KeyUsage, sign: number): void => {
        usage.liveBytes += sign * liveSize(newest);
        this.#retain(usage, sign * retainedBytes);
      };
      add(this.#usageOf(key), 1);
      if (former !== undefined) add(this.#usageOf(key, former), -1);
    }
  }

  #usageOf(key: ByteString, owner = this.ownerOf(key)): KeyUsage {
    return isCoordinationKey(key) ? owner.coordination : owner.data;
  }

  #retain(usage: KeyUsage, bytes: number): void {
    usage.retainedBytes += bytes;
    this.retainedBytes += bytes;
  }
}

function liveSize(version: KeyVersion | undefined): number {
  return version === undefined || version.version === 0 ? 0 : quotaSize(version);
}

function tombstoneSize(version: KeyVersion | undefined): number {
  return version === undefined || version.version === 0 ? 0 : versionQuotaBytes + version.keyLength;
}
