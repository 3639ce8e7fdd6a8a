/** The session of `leasectl lock` or `leasectl elect`. Disposing of it releases the lock or leadership. */
import type { Client, Held, Session } from '../../../client/client.ts';
import { isRefusal } from '../../../client/refusals.ts';
import { retryOutages } from '../../../client/retry-outages.ts';
import type { Context } from '../context.ts';
import { parseSeconds } from '../flags.ts';

/**
 * Minimum timeout for closing a session. The timeout is otherwise capped at the remaining TTL, after which the lease
 * expires anyway.
 */
const closeMsMin = 500;
/** If closing the session takes longer than this, its key is deleted as well. */
const slowRevokeMs = 250;
/** Replaces a TTL that is not positive, as in etcd's client. */
const defaultTtlSeconds = 60n;

interface OpenOptions {
  /** The timeout for opening the session; by default `--command-timeout`. */
  readonly timeoutMs?: number | undefined;
  /** Opening is retried for as long as the cluster refuses it, as during an alarm. */
  readonly isCampaign?: boolean;
}

export class CommandSession implements AsyncDisposable {
  readonly client: Client;
  readonly session: Session;
  readonly #commandTimeoutMs: number;
  #held: Held | undefined;

  static async open(context: Context, { timeoutMs, isCampaign = false }: OpenOptions): Promise<CommandSession> {
    const { values, interrupted } = context;
    const client = await context.client();
    // From here on there is a session to close, so even SIGHUP, SIGQUIT or a second Ctrl-C must not end the process.
    context.trapStopSignals();
    const seconds = parseSeconds(values.text('ttl'));
    const ttl = `${seconds > 0n ? seconds : defaultTtlSeconds}s`;
    const open = (): Promise<Session> => client.session({ ttl, signal: interrupted, timeout: timeoutMs });
    const retrying = { subject: 'the election', signal: interrupted, shouldRetry: isRefusal };
    const session = await (isCampaign ? retryOutages(client.clientContext, retrying, open) : open());
    // Name the key as etcd does, because scripts parse the lease ID from it.
    session.nameAsEtcd();
    return new CommandSession(client, session, values.ms('command-timeout'));
  }

  private constructor(client: Client, session: Session, commandTimeoutMs: number) {
    this.client = client;
    this.session = session;
    this.#commandTimeoutMs = commandTimeoutMs;
  }

  /** Call it once the lock or leadership is acquired, so that its key can be deleted if the revoke is slow. */
  releaseOnClose(held: Held): void {
    this.#held = held;
  }

  closeSettings(): { readonly timeout: number } {
    return { timeout: Math.max(closeMsMin, Math.ceil(Math.min(this.#commandTimeoutMs, this.session.lease.remaining))) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // A member that is short of space refuses the revoke, which the client then retries until its timeout. The key
    // would block the lock for a whole TTL. Such a member still accepts a deletion, so a slow revoke leads to one.
    const fallback = setTimeout(() => void this.#held?.[Symbol.asyncDispose](), slowRevokeMs);
    await this.session.close(this.closeSettings());
    clearTimeout(fallback);
  }
}
