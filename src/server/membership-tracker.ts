/** Tracks the applied member list, persists it to the MEMBERS file, and logs each change. */

import type { Logger } from '../ops/log/logger.ts';
import { isVoter } from '../raft/quorum.ts';
import {
  decodeMembership,
  type MemberDescriptor,
  type Membership,
  membershipVersion,
} from '../storage/format/membership.ts';
import type { MemberStorage } from '../storage/storage.ts';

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

  /** Handles an applied configuration entry. A joining member starts with the latest list, so older ones are not logged. */
  applied(payload: Uint8Array): void {
    this.#storage.updateMembers(payload);
    const membership = decodeMembership(payload);
    if (membership === undefined || membershipVersion(membership) <= membershipVersion(this.#latest)) return;
    for (const { text, member } of diffMemberships(this.#latest, membership))
      this.#log.info(text, { member: member.id, urls: member.peerUrls.join(',') });
    this.#latest = membership;
  }
}

interface MemberChange {
  readonly text: string;
  readonly member: MemberDescriptor;
}

function* diffMemberships(before: Membership, after: Membership): Generator<MemberChange> {
  for (const member of after.members) {
    const known = before.members.find(({ id }) => id === member.id);
    const votes = isVoter(after.configuration, member.id);
    if (known === undefined) yield { text: 'added a member', member };
    else if (votes && !isVoter(before.configuration, member.id))
      yield { text: 'a member was promoted to voter', member };
    else if (known.peerUrls.join() !== member.peerUrls.join()) yield { text: 'a member has new peer URLs', member };
  }
  for (const member of before.members)
    if (after.members.every(({ id }) => id !== member.id)) yield { text: 'removed a member', member };
}
