/**
 * Delays serializable reads and new watches until a restarted member has caught up. At first, such a member lacks the entries that it
 * applied last or missed while down. Without the delay it would serve an older state than before, and a watch from the current revision
 * would receive old events as new ones. The delay is bounded, so that a partitioned or last surviving member can still be read (K5).
 * Invariants (docs/internals/invariants.md): K5 (serializable reads return real past states).
 */
import { NO_MEMBER } from '../storage/format/entry.ts';
import type { Member } from './member.ts';
import { isNoLeaderOrTimeout, rpcError } from './wire/errors.ts';
import type { CallContext, Incoming, Sink } from './wire/transport.ts';

/** Maximum delay, in election timeouts since startup. Members that start together have a leader after three. */
const timeoutsMax = { leaderless: 3, withLeader: 10 };

/**
 * Whether serializable reads and new watches must wait. A member that has published its name and client URLs to the member list has caught
 * up, because it passes a read barrier first.
 */
export function isCatchingUp(member: Member): boolean {
  if (member.isPublished) return false;
  const timeouts = member.status().leader === NO_MEMBER ? timeoutsMax.leaderless : timeoutsMax.withLeader;
  return member.clock.nowMs() - member.startedMs < timeouts * member.options.electionTimeoutMs;
}

/** Resolves when the member has caught up or the maximum delay has passed. */
export async function waitForCatchUp(member: Member, ctx: CallContext): Promise<void> {
  const wasAuthEnabled = member.state.authorizer.enabled;
  while (isCatchingUp(member)) if (await tryBarrier(member, ctx)) break;
  // Authentication was disabled in the stale state, so the request was admitted without checking its token. The client must retry, so that
  // it is authenticated.
  if (member.state.authorizer.enabled && !wasAuthEnabled) throw rpcError('usersChanged');
}

/** Waits up to one election timeout for a read barrier. Rejects if a retry is pointless. */
async function tryBarrier(member: Member, { signal }: CallContext): Promise<boolean> {
  try {
    await member.barrier({ timeoutMs: member.options.electionTimeoutMs, signal });
    return true;
  } catch (error) {
    if (!isNoLeaderOrTimeout(error) || member.suspendReason !== undefined || signal.aborted) throw error;
    return false;
  }
}

/** Wraps a stream so that its requests are buffered until `ready` resolves. If it rejects, `fail` is called to end the stream. */
export function bufferUntil(ready: Promise<void>, incoming: Incoming, fail: (error: unknown) => void): Incoming {
  /** Undefined once the buffered requests have been delivered. */
  let buffered: (() => void)[] | undefined = [];
  let isPaused = false;
  const release = (): void => {
    for (const deliverOne of buffered ?? []) deliverOne();
    buffered = undefined;
    if (!isPaused) incoming.resume();
  };
  const listen = (sink: Sink): void => {
    incoming.listen({
      message: (bytes) => {
        if (buffered === undefined) return sink.message(bytes);
        const copy = Uint8Array.from(bytes);
        buffered.push(() => sink.message(copy));
      },
      end: () => (buffered === undefined ? sink.end() : void buffered.push(() => sink.end())),
    });
    incoming.pause();
    ready.then(release).catch(fail);
  };
  return {
    listen,
    pause: () => {
      isPaused = true;
      incoming.pause();
    },
    resume: () => {
      isPaused = false;
      if (buffered === undefined) incoming.resume();
    },
  };
}
