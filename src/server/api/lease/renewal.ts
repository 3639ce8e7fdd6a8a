/** The renewals of a keep-alive stream, and the order in which their responses may be sent. */
import { int64From } from '../../../base/binary/int64.ts';
import type { LeaseQueryInput } from '../../../core/node/input.ts';
import type { ClientLeaseResponse } from '../../../core/node/requests/response.ts';
import type { LeaseId } from '../../../core/store/commands/command.ts';
import type { SharedPermit } from '../admission/shared-permit.ts';
import type { HeaderField } from '../header.ts';

interface RenewalStream {
  /** The timeout of each renewal. */
  readonly timeoutMs: number;
  onResponse(renewal: Renewal, response: ClientLeaseResponse): void;
}

/** A request to renew one lease, and its result. */
export class Renewal implements LeaseQueryInput {
  readonly type = 'leaseQuery';
  readonly kind = 'keepAlive';
  readonly id: LeaseId;
  readonly timeoutMs: number;
  /** The high and low 32 bits of the id. */
  readonly hi: number;
  readonly lo: number;
  /**
   * The lease may end between its renewal and the response. A header from that time would show it alive at a revision
   * at which it is gone, so the header is taken before the renewal.
   */
  readonly header: HeaderField;
  readonly permit: SharedPermit;
  readonly #stream: RenewalStream;
  /** Whether the leader has answered. Set by `PendingRenewals`. */
  isAnswered = false;
  /** The TTL as it is sent (see `KeepAliveFormat.toWireTtl`); 0 if the lease does not exist. */
  wireTtl = 0;
  /** With `id`, these two make it the `PreviousRenewal` of the stream's next one. */
  grantedMs = 0;
  receivedMs = 0;

  constructor(hi: number, lo: number, header: HeaderField, stream: RenewalStream, permit: SharedPermit) {
    this.id = int64From(hi, lo);
    this.hi = hi;
    this.lo = lo;
    this.header = header;
    this.permit = permit;
    this.timeoutMs = stream.timeoutMs;
    this.#stream = stream;
  }

  reply(response: ClientLeaseResponse): void {
    this.#stream.onResponse(this, response);
  }
}

/** A shared empty array, which must not be modified. */
const noRenewals: Renewal[] = [];

/** The renewals of one stream whose response has not been sent. One that has failed stays until the stream ends. */
export class PendingRenewals {
  /** Oldest first. */
  #renewals = noRenewals;
  #answeredCount = 0;

  get count(): number {
    return this.#renewals.length;
  }

  add(renewal: Renewal): void {
    // There is usually only one, and pushing onto an empty array would allocate 17 slots.
    if (this.#renewals.length === 0) this.#renewals = [renewal];
    else this.#renewals.push(renewal);
  }

  markAnswered(renewal: Renewal): void {
    renewal.isAnswered = true;
    this.#answeredCount++;
  }

  /** Removes and returns the answered renewals, except those behind an unanswered one of the same lease. */
  takeReady(): readonly Renewal[] {
    const renewals = this.#renewals;
    let leadingCount = 0;
    while (leadingCount < renewals.length && (renewals[leadingCount] as Renewal).isAnswered) leadingCount++;
    if (leadingCount < this.#answeredCount) return this.#takeReadyOutOfOrder();
    // Answers usually come in order, and then no ids need to be compared.
    this.#answeredCount = 0;
    const areAllAnswered = leadingCount === renewals.length;
    this.#renewals = areAllAnswered ? noRenewals : renewals.slice(leadingCount);
    return areAllAnswered ? renewals : renewals.slice(0, leadingCount);
  }

  #takeReadyOutOfOrder(): readonly Renewal[] {
    const ready: Renewal[] = [];
    const kept: Renewal[] = [];
    const waitingIds = new Set<LeaseId>();
    for (const renewal of this.#renewals) {
      if (!renewal.isAnswered) waitingIds.add(renewal.id);
      (waitingIds.has(renewal.id) ? kept : ready).push(renewal);
    }
    this.#renewals = kept;
    this.#answeredCount -= ready.length;
    return ready;
  }

  clear(): void {
    this.#renewals = noRenewals;
    this.#answeredCount = 0;
  }
}
