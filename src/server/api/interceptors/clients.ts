/** Rejects an invalid client version, and the RPCs that a learner does not serve (etcd: v3rpc/interceptor.go). */

import { isUtf8 } from 'node:buffer';
import { RpcError } from '../../../transport/rpc/status.ts';
import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import type { Interceptor } from '../method.ts';
import { type RpcTraits, traitsOf } from '../rpc-traits.ts';
import { rpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';
import { withCheck } from './check.ts';

/** The metadata key in which Go's clientv3 sends its version. */
export const clientVersionKey = 'client-api-version';
/** Versions 3.3 to 3.5, as their clients send them. */
const olderClient = /^3\.[345](\.|$)/;
const ascii = /^[ -~]*$/;

export function checkClients(member: Member): Interceptor {
  const check = (traits: RpcTraits, ctx: CallContext, request?: Uint8Array): RpcError | undefined => {
    const version = ctx.metadata.get(clientVersionKey) ?? '';
    if (member.isLearner && !isServedByLearner(traits, request)) return learnerError(version);
    // Metadata strings hold one byte per character.
    return version === '' || ascii.test(version) || isUtf8(Buffer.from(version, 'latin1'))
      ? undefined
      : rpcError('invalidClientVersion');
  };
  return (method, name) => {
    const traits = traitsOf(name);
    return withCheck(method, (ctx, request) => check(traits, ctx, request));
  };
}

function isServedByLearner({ servedBy }: RpcTraits, request: Uint8Array | undefined): boolean {
  if (servedBy !== 'serializable') return servedBy === 'learner';
  return request !== undefined && wire.RangeRequest.decode(request).serializable;
}

/** A client tries another member only if it recognizes the status code, which etcd changed in 3.6. */
function learnerError(version: string): RpcError {
  const error = rpcError('notForLearners');
  return olderClient.test(version) ? new RpcError('Unavailable', error.message) : error;
}
