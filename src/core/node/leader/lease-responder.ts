/**
 * Delivers the responses to renewals and time-to-live queries: to local clients and, in batches, to the members that
 * forwarded them.
 *
 * A response names the boot that sent the query, because sequence numbers start again after a restart.
 */

import type { AddressedResponse, LeaseResponse } from '../../lessor/primary/primary.ts';
import type { ActiveTime } from '../../lessor/primary/time.ts';
import type { MemberId, Term } from '../../raft/entry.ts';
import type { NodeOptions } from '../options.ts';
import type { PeerResponse } from '../peer-message.ts';
import type { PeersPort } from '../ports.ts';
import type { LeaseQueries } from '../requests/lease-queries.ts';
import type { QueryKey } from './leader-tasks.ts';

export class LeaseResponder {
  readonly #member: MemberId;
  readonly #boot: number;
  readonly #leaseQueries: LeaseQueries;
  readonly #peers: PeersPort;

  constructor({ member, boot }: NodeOptions, queries: LeaseQueries, peers: PeersPort) {
    this.#member = member;
    this.#boot = boot;
    this.#leaseQueries = queries;
    this.#peers = peers;
  }

  /** Rejects queries so that they are retried, because leadership was lost before they were served. */
  sendUnavailable(keys: readonly QueryKey[], term: Term, nowMs: ActiveTime): void {
    const batches: Batch[] = [];
    for (const key of keys) {
      if (key.member !== this.#member) batchFor(batches, key).responses.push({ seq: key.seq, type: 'unavailable' });
      else if (key.boot === this.#boot) this.#leaseQueries.retryLater(key.seq, nowMs);
    }
    this.#send(batches, term);
  }

  /** Sends the responses in order, in one message per member and boot. */
  send(responses: readonly AddressedResponse<QueryKey>[], term: Term): void {
    if (responses.length === 0) return;
    const batches: Batch[] = [];
    for (const { key, response } of responses) {
      if (key.member !== this.#member) batchFor(batches, key).responses.push(toPeerResponse(key.seq, response));
      else if (key.boot === this.#boot) this.#leaseQueries.resolve(key.seq, response);
    }
    this.#send(batches, term);
  }

  #send(batches: readonly Batch[], term: Term): void {
    for (const { member: to, boot, responses } of batches) {
      this.#peers.send(to, { type: 'forwardReplies', from: this.#member, to, term, boot, responses });
    }
  }
}

/** The responses for one boot of another member. */
interface Batch {
  readonly member: MemberId;
  readonly boot: number;
  readonly responses: PeerResponse[];
}

/** Finds or adds the batch for the sender of a query. */
function batchFor(batches: Batch[], { member, boot }: QueryKey): Batch {
  for (const batch of batches) if (batch.member === member && batch.boot === boot) return batch;
  const batch = { member, boot, responses: [] };
  batches.push(batch);
  return batch;
}

function toPeerResponse(seq: number, response: LeaseResponse): PeerResponse {
  if (response.type === 'gone') return { seq, type: 'gone' };
  return { seq, type: 'alive', grantedMs: response.grantedMs, remainingMs: response.remainingMs };
}
