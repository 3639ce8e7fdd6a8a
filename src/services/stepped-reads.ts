/**
 * Reads of keys in steps, in turns that all callers share, so that nobody waits for a list of a million keys. A read shows the revision at
 * which it began.
 */
import type { Range } from '../state/command.ts';
import type { OpenRead } from '../state/open-read.ts';
import { rpcError } from '../wire/errors.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext } from '../wire/transport.ts';
import type { Admission } from './admission/admission.ts';
import { mustPass } from './callers.ts';
import type { Member, MemberState } from './member.ts';

/** A read of more steps needs admission. */
const smallReadStepsMax = 4;

export interface Read<T> {
  readonly result: T;
  /** The store's revision when the read began. */
  readonly revision: number;
}

/** Begins to read a range, if the caller may: a read is judged in the step in which it begins. */
export function openFor(
  state: MemberState,
  { caller }: CallContext,
  range: Range,
): ReturnType<MemberState['openRange']> {
  mustPass(state.permits.readDenial(caller, range));
  return state.openRange(range);
}

/** Does the first step at once, in the state that the caller has waited for. */
export async function steppedRead<T>(
  member: Member,
  admission: Admission,
  ctx: CallContext,
  open: (state: MemberState) => OpenRead<T>,
): Promise<Read<T>> {
  for (let steps = 0; ; ) {
    let queued: Promise<void> | undefined;
    const { state } = member;
    const { revision } = state;
    const read = open(state);
    try {
      // An installed snapshot replaces the state: then the read begins anew.
      while (state === member.state) {
        if (read.result !== undefined) return { result: read.result.value, revision };
        if (++steps === smallReadStepsMax) queued = admission.largeRead(ctx);
        // So does a read that must wait: while it is open, it delays compaction.
        if (queued !== undefined) break;
        await readTurns.step(ctx.peer);
        if (ctx.signal.aborted) throw rpcError('callOver');
        if (member.withheld !== undefined) throw rpcError(member.withheld);
        read.step();
      }
    } finally {
      read.close();
    }
    if (queued !== undefined) await queued;
  }
}
