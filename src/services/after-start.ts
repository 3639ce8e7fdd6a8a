/**
 * Holds reads that need no barrier until a member that has started has caught up. Its disk may lack its last commits, and all that the
 * cluster did meanwhile: it would show an older state than before, and a watch from now on would get old events as new ones. The hold
 * ends after some seconds, so that a member that is cut off, or is the last one, can be read (K5).
 */
import { NO_MEMBER } from '../store/entry.ts';
import { rpcError, UnavailableError } from '../wire/errors.ts';
import type { CallContext, Incoming, Sink } from '../wire/transport.ts';
import type { Member } from './member.ts';

/** The longest hold, in election timeouts from the start. Members that start together have a leader after three. */
const timeoutsMax = { leaderless: 3, led: 10 };

/** Whether such reads wait. A published member has caught up: `server/publishing.ts` passes a barrier first. */
export function isCatchingUp(member: Member): boolean {
  if (member.isPublished) return false;
  const timeouts = member.status().leader === NO_MEMBER ? timeoutsMax.leaderless : timeoutsMax.led;
  return member.clock.nowMs() - member.startedMs < timeouts * member.options.electionTimeoutMs;
}

/** Resolves when they may go on. */
export async function caughtUp(member: Member, ctx: CallContext): Promise<void> {
  const usersCounted = member.state.permits.enabled;
  while (isCatchingUp(member)) if (await reachesBarrier(member, ctx)) break;
  // The caller came in as nobody, whatever his token says. He asks again, and is judged anew.
  if (member.state.permits.enabled && !usersCounted) throw rpcError('usersChanged');
}

/** Tries for one election timeout. Rejects if to try again is of no use. */
async function reachesBarrier(member: Member, { signal }: CallContext): Promise<boolean> {
  try {
    await member.barrier({ timeoutMs: member.options.electionTimeoutMs, signal });
    return true;
  } catch (error) {
    const isLate = error instanceof UnavailableError && (error.why === 'noLeader' || error.why === 'timedOut');
    if (!isLate || member.withheld !== undefined || signal.aborted) throw error;
    return false;
  }
}

/** The same requests of a stream, from the moment when `opens` resolves. `fail` ends the stream. */
export function heldUntil(opens: Promise<void>, incoming: Incoming, fail: (error: unknown) => void): Incoming {
  /** Undefined once they are passed on. */
  let held: (() => void)[] | undefined = [];
  let isPaused = false;
  const release = (): void => {
    for (const step of held ?? []) step();
    held = undefined;
    if (!isPaused) incoming.resume();
  };
  const listen = (sink: Sink): void => {
    incoming.listen({
      message: (bytes) => {
        if (held === undefined) return sink.message(bytes);
        const copy = Uint8Array.from(bytes);
        held.push(() => sink.message(copy));
      },
      end: () => (held === undefined ? sink.end() : void held.push(() => sink.end())),
    });
    incoming.pause();
    opens.then(release).catch(fail);
  };
  return {
    listen,
    pause: () => {
      isPaused = true;
      incoming.pause();
    },
    resume: () => {
      isPaused = false;
      if (held === undefined) incoming.resume();
    },
  };
}
