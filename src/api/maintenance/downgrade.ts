/**
 * Maintenance.Downgrade, which prepares an etcd cluster for the previous minor version. Requests are validated as in etcd. Enabling is
 * rejected because leasehold downgrades without preparation, so there is never anything to cancel.
 */
import { etcdClusterVersion } from '../../ops/version.ts';
import type { ResponseHeaders } from '../header.ts';
import type { Member } from '../member.ts';
import { unary } from '../method.ts';
import { type RpcError, rpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';
import type { Method } from '../wire/transport.ts';

const [major, minor] = etcdClusterVersion.split('.').map(Number) as [number, number];
const [validate, enable, cancel] = [0, 1, 2];
/** A full version, or its first two numbers. */
const versionPattern = /^(\d+)\.(\d+)(\.\d+(-[\w.-]*)?(\+[\w.-]*)?)?$/;

export function downgradeMethod(member: Member, headers: ResponseHeaders): Method {
  return unary(wire.DowngradeRequest, wire.DowngradeResponse, async ({ action, version }, ctx) => {
    if (action !== validate && action !== enable && action !== cancel) throw rpcError('unknownAction');
    if (action !== cancel) {
      const error = checkTargetVersion(version);
      if (error !== undefined) throw error;
      await member.barrier(ctx);
    }
    if (action === enable) throw rpcError('noDowngrade');
    return { header: headers.now(), version: `${major}.${minor}` };
  });
}

function checkTargetVersion(target: string): RpcError | undefined {
  const parts = versionPattern.exec(target);
  if (parts === null) return rpcError('wrongVersionFormat');
  return Number(parts[1]) === major && Number(parts[2]) === minor - 1 ? undefined : rpcError('invalidTargetVersion');
}
