/** Tracks the applied member list, persists it to the MEMBERS file, and logs each change. */

import {
  decodeMembership,
  type MemberDescriptor,
  type Membership,
  membershipVersion,
} from '../core/raft/confchange/membership.ts';
import { isVoter } from '../core/raft/quorum.ts';
import type { MemberStorage } from '../storage/storage.ts';
import type { Logger } from './log/logger.ts';

export class MembershipTracker {
  #latest: Membership;
  readonly #storage: Pick<MemberStorage, 'updateMembers'>;
  readonly #log: Logger;

  /** `membership` is the member list at startup. */
  constructor(membership: Membership, storage: Pick<MemberStorage, 'updateMembers'>, log: Logger) {
    this.#latest = membership;
    this.#storage = storage;
    this.#log = log;
  }

  get members(): readonly MemberDescriptor[] {
    return this.#latest.members;
  }

  /** Handles an applied configuration entry. A joining member starts with the latest list, so it logs no older one. */
  applied(payload: Uint8Array): void {
    this.#storage.updateMembers(payload);
    const membership = decodeMembership(payload);
    if (membership === undefined || membershipVersion(membership) <= membershipVersion(this.#latest)) return;
    this.#logChanges(this.#latest, membership);
    this.#latest = membership;
  }

  #logChanges(before: Membership, after: Membership): void {
    const log = (text: string, { id, peerUrls }: MemberDescriptor): void =>
      this.#log.info(text, { member: id, urls: peerUrls.join(',') });
    for (const member of after.members) {
      const known = before.members.find(({ id }) => id === member.id);
      const isPromoted = isVoter(after.configuration, member.id) && !isVoter(before.configuration, member.id);
      if (known === undefined) log('added a member', member);
      else if (isPromoted) log('a member was promoted to voter', member);
      else if (known.peerUrls.join() !== member.peerUrls.join()) log('a member has new peer URLs', member);
    }
    for (const member of before.members) {
      if (after.members.every(({ id }) => id !== member.id)) log('removed a member', member);
    }
  }
}
