/**
 * Holds reads that need no barrier until a member that has started has caught up. Its disk may lack its last commits, and all that the
 * cluster did meanwhile: it would show an older state than before, and a watch from now on would get old events as new ones. etcd serves
 * nobody so long. Without a leader the reads go on here, so that the last member of a cluster can still be read (K5).
 */
import { NO_MEMBER } from '../store/entry.ts';
import { UnavailableError } from '../wire/errors.ts';
import type { CallContext, Incoming, Sink } from '../wire/transport.ts';
import type { Member } from './member.ts';

/** Members that start together have a leader after so many election timeouts. */
const leaderlessTimeoutsMax = 3;

/** Whether such reads wait. A member publishes behind a barrier. */
export function isCatchingUp(member: Member): boolean {
  if (member.isPublished) return false;
  const isEarly = member.clock.nowMs() - member.startedMs < leaderlessTimeoutsMax * member.options.electionTimeoutMs;
  return isEarly || member.status().leader !== NO_MEMBER;
}

/** Resolves when they may go on. Rejects as a barrier does, but not for want of a leader. */
export async function caughtUp(member: Member, ctx: CallContext): Promise<void> {
  while (isCatchingUp(member)) {
    try {
      return await member.barrier(ctx);
    } catch (error) {
      const isLeaderless = error instanceof UnavailableError && error.why === 'noLeader';
      if (!isLeaderless || member.withheld !== undefined || ctx.signal.aborted) throw error;
    }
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
