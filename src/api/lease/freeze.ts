/** leasehold.v1.Lease/Freeze: suspends lease expiry for a limited time. */
import { freezeMsMax } from '../../lessor/freeze.ts';
import type { ServiceMethods } from '../access-levels.ts';
import { ResponseHeaders } from '../header.ts';
import type { Member } from '../member.ts';
import { unary, write } from '../method.ts';
import { wireType } from '../wire/codec.ts';
import { rpcError } from '../wire/errors.ts';
import { type Int, toNumber } from '../wire/int64.ts';
import type { BaseResponse } from '../wire/messages.ts';

/** The reason is truncated because it is written to every member's log. */
const reasonLengthMax = 500;

export const freezeWire = {
  // `forMs` is how long to suspend expiry; 0 resumes it. `why` is the operator's reason.
  FreezeRequest: wireType<{ readonly forMs: Int; readonly why: string }>('leasehold.v1.FreezeRequest'),
  FreezeResponse: wireType<BaseResponse>('leasehold.v1.FreezeResponse'),
};

export function freezeService(member: Member): ServiceMethods {
  const headers = new ResponseHeaders(member);
  const { FreezeRequest, FreezeResponse } = freezeWire;
  return {
    '/leasehold.v1.Lease/Freeze': unary(FreezeRequest, FreezeResponse, async (message, ctx, bytes) => {
      const forMs = toNumber(message.forMs);
      if (forMs < 0 || forMs > freezeMsMax) throw rpcError('freezeTooLong');
      const by = ctx.caller?.user ?? ctx.peer;
      const command = { type: 'freeze', forMs, by, why: message.why.slice(0, reasonLengthMax) } as const;
      const { revision } = await write(member, command, 'done', ctx, bytes);
      return { header: headers.at(revision) };
    }),
  };
}
