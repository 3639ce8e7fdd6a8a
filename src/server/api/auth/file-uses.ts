/** Remembers when each team's file was last used, so that an operator can tell whether it is safe to withdraw. */
import { parseTeamUser } from '../../../proto/team.ts';
import type { Message } from '../wire/messages.ts';

const usersMax = 1_000;

export class FileUses {
  readonly #last = new Map<string, { address: string; atMs: number }>();

  /** Ignores a user who is not a team's. */
  record(user: string, address: string, atMs: number): void {
    const last = this.#last.get(user);
    if (last !== undefined) {
      last.address = address;
      last.atMs = atMs;
    } else if (parseTeamUser(user) !== undefined) {
      if (this.#last.size >= usersMax) this.#last.delete(this.#last.keys().next().value as string);
      this.#last.set(user, { address, atMs });
    }
  }

  list(nowMs: number): readonly Message<'FileUse'>[] {
    return [...this.#last].map(([user, { address, atMs }]) => ({ user, address, agoMs: Math.floor(nowMs - atMs) }));
  }
}
