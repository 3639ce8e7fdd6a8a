/** leasehold.v1.Lock/HoldTimes: returns how long holders have held their locks, and the times of revisions. */
import { type ByteString, byteString, toBytes } from '../../../base/bytes.ts';
import type { Steps } from '../../../base/steps.ts';
import { holdersPerRequestMax } from '../../../client/listing/held.ts';
import { prefixEnd } from '../../../core/state/lock/queue.ts';
import type { CallContext } from '../call-context.ts';
import { whenReadable } from '../kv/read.ts';
import type { Member } from '../member.ts';
import { type Api, unary } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import { rpcError, throwIfDenied } from '../wire/errors.ts';
import { toNumber } from '../wire/int64.ts';
import type { HoldTime } from './hold-timer.ts';
import { findHolds, type Holder } from './holds.ts';

export function holdTimesService({ member, headers, admission }: Api): ServiceMethods {
  return {
    '/leasehold.v1.Lock/HoldTimes': unary('HoldTimes', async (request, ctx) => {
      const holders = request.holders
        .slice(0, holdersPerRequestMax)
        .map(({ key, token }): Holder => ({ key: byteString(key), token: toNumber(token) }));
      await whenReadable(member, ctx, request.serializable, () => admission.admitLargeRead(ctx));
      const times = await member.scheduler.runSteps('bulk', measureAll(member, holders, ctx), ctx.peer);
      const toMessage = (time: HoldTime | undefined) => ({ isKnown: time !== undefined, ...time });
      const commitTimes = request.revisions
        .slice(0, holdersPerRequestMax)
        .map((revision) => member.holdTimer.commitTime(toNumber(revision)));
      return { header: headers.now(), times: holders.map((holder) => toMessage(times.get(holder))), commitTimes };
    }),
  };
}

function* measureAll(member: Member, holders: readonly Holder[], ctx: CallContext): Steps<Map<Holder, HoldTime>> {
  const { state, holdTimer } = member;
  const times = new Map<Holder, HoldTime>();
  throwIfDenied(state.authorizer.checkCaller(ctx.caller));
  for (const [prefix, group] of Map.groupBy(holders, ({ key }): ByteString => key.slice(0, key.lastIndexOf('/') + 1))) {
    if (prefix === '') continue;
    // The time of a grant depends on the other keys under the name.
    const key = toBytes(prefix);
    throwIfDenied(state.authorizer.checkRead(ctx.caller, { key, rangeEnd: prefixEnd(key) }));
    const steps = findHolds(state, prefix, group);
    let step: ReturnType<typeof steps.next>;
    do {
      yield;
      if (ctx.signal.aborted) throw rpcError('canceled');
      // A snapshot has replaced the state.
      if (member.state !== state) return times;
      step = steps.next();
    } while (step.done !== true);
    for (const [index, holder] of group.entries()) {
      const hold = step.value[index];
      if (hold !== undefined) times.set(holder, holdTimer.measure(holder, hold));
    }
  }
  return times;
}
