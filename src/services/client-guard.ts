/**
 * Checks a call before its method (etcd: v3rpc/interceptor.go): its API version must be readable, and a learner serves few methods. Clients
 * retry a learner's refusal on another member if they know the code, which etcd changed in 3.6.
 */
import { isUtf8 } from 'node:buffer';
import { RpcError, rpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';
import type { CallContext, ServiceTable } from '../wire/transport.ts';
import { guarded } from './guarded.ts';
import type { Member } from './member.ts';

const metadataName = 'client-api-version';
const statusName = '/etcdserverpb.Maintenance/Status';
const rangeName = '/etcdserverpb.KV/Range';
const snapshotName = '/etcdserverpb.Maintenance/Snapshot';
/** Versions 3.3 to 3.5, as their clients send them. */
const olderClient = /^3\.[345](\.|$)/;
const ascii = /^[ -~]*$/;

/** The table with the guard in front of every method. */
export function guardClients(table: ServiceTable, member: Member): ServiceTable {
  const refusal = (name: string, ctx: CallContext, request?: Uint8Array): RpcError | undefined => {
    const version = ctx.metadata.get(metadataName) ?? '';
    if (member.isLearner && !name.startsWith('/grpc.') && !learnersAnswer(name, request))
      return notForLearners(version);
    // Metadata has one character a byte.
    return version === '' || ascii.test(version) || isUtf8(Buffer.from(version, 'latin1'))
      ? undefined
      : rpcError('invalidClientVersion');
  };
  return Object.fromEntries(
    Object.entries(table).map(([name, method]) => [
      name,
      guarded(method, { refusal: (ctx, request) => refusal(name, ctx, request) }),
    ]),
  );
}

function learnersAnswer(name: string, request: Uint8Array | undefined): boolean {
  if (name === statusName || name === snapshotName) return true;
  return name === rangeName && request !== undefined && wire.RangeRequest.decode(request).serializable;
}

function notForLearners(version: string): RpcError {
  const error = rpcError('notForLearners');
  return olderClient.test(version) ? new RpcError('Unavailable', error.message) : error;
}
