/**
 * Delivers the primary's responses to local clients and, in batches, to the members that forwarded the queries.
 *
 * A response names the boot (process run) that sent the query, because sequence numbers start again after a restart.
 */
import type { AddressedResponse, LeaseResponse } from '../../lessor/primary/primary.ts';
import type { MemberId, Term } from '../../storage/format/entry.ts';
import type { PeerResponse } from '../peer-message.ts';
import type { PeersPort } from '../ports.ts';
import type { LeaseQueries } from '../requests/lease-queries.ts';
import type { QueryKey } from './leader-tasks.ts';

export class LeaseResponder {
  readonly #member: MemberId;
  readonly #boot: number;
  readonly #leaseQueries: LeaseQueries;
  readonly #peers: PeersPort;

  constructor(member: MemberId, boot: number, queries: LeaseQueries, peers: PeersPort) {
    this.#member = member;
    this.#boot = boot;
    this.#leaseQueries = queries;
    this.#peers = peers;
  }

  /** Rejects queries so that they are retried, because leadership was lost before they were served. */
  sendUnavailable(keys: readonly QueryKey[], term: Term, nowMs: number): void {
    if (keys.length === 0) return;
    const remote = new RemoteResponses();
    for (const key of keys) {
      if (key.member !== this.#member) remote.add(key, { seq: key.seq, type: 'unavailable' });
      else if (key.boot === this.#boot) this.#leaseQueries.retryLater(key.seq, nowMs);
    }
    this.#send(remote, term);
  }

  /** Sends the responses in order, in one message per member and boot. */
  send(responses: readonly AddressedResponse<QueryKey>[], term: Term): void {
    if (responses.length === 0) return;
    const remote = new RemoteResponses();
    for (const { key, response } of responses) {
      if (key.member !== this.#member) remote.add(key, toPeerResponse(key.seq, response));
      else if (key.boot === this.#boot) this.#leaseQueries.resolve(key.seq, response);
    }
    this.#send(remote, term);
  }

  #send(remote: RemoteResponses, term: Term): void {
    for (const { member: to, boot, responses } of remote.groups)
      this.#peers.send(to, { type: 'forwardReplies', from: this.#member, to, term, boot, responses });
  }
}

interface Group {
  readonly member: MemberId;
  readonly boot: number;
  readonly responses: PeerResponse[];
}

/** Responses for other members, grouped by member and boot. There are few groups, and the responses of one are mostly consecutive. */
class RemoteResponses {
  readonly groups: Group[] = [];
  #last: Group | undefined;

  add({ member, boot }: QueryKey, response: PeerResponse): void {
    let group = this.#last;
    if (group?.member !== member || group.boot !== boot) {
      group = this.groups.find((each) => each.member === member && each.boot === boot);
      if (group === undefined) {
        group = { member, boot, responses: [] };
        this.groups.push(group);
      }
      this.#last = group;
    }
    group.responses.push(response);
  }
}

function toPeerResponse(seq: number, response: LeaseResponse): PeerResponse {
  if (response.type === 'gone') return { seq, type: 'gone' };
  return { seq, type: 'alive', grantedMs: response.grantedMs, remainingMs: response.remainingMs };
}
