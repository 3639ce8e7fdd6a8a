/** Keeps leases from running out for a while (`Freeze` in `proto/leasehold/v1/lease.proto`). */
import { freezeMsMax } from '../state/freeze.ts';
import { wireType } from '../wire/codec.ts';
import { rpcError } from '../wire/errors.ts';
import { type Int, numberOf } from '../wire/int64.ts';
import type { Answer } from '../wire/messages.ts';
import { Headers } from './header.ts';
import type { Member } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';
import { write } from './write.ts';

/** It stands in the log of every member. */
const whyLengthMax = 500;

/** Codecs of this call's messages. */
export const freezeWire = {
  FreezeRequest: wireType<{ readonly forMs: Int; readonly why: string }>('leasehold.v1.FreezeRequest'),
  FreezeResponse: wireType<Answer>('leasehold.v1.FreezeResponse'),
};

export function freezeService(member: Member): Served {
  const headers = new Headers(member);
  const { FreezeRequest, FreezeResponse } = freezeWire;
  return {
    '/leasehold.v1.Lease/Freeze': unary(FreezeRequest, FreezeResponse, async (message, ctx, bytes) => {
      const forMs = numberOf(message.forMs);
      if (forMs < 0 || forMs > freezeMsMax) throw rpcError('freezeTooLong');
      const by = ctx.caller?.user ?? ctx.peer;
      const command = { type: 'freeze', forMs, by, why: message.why.slice(0, whyLengthMax) } as const;
      const { revision } = await write(member, command, 'done', ctx, bytes);
      return { header: headers.at(revision) };
    }),
  };
}
