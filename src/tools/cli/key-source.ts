/** Connects the listings of jobs and partitions to the calls of `leasectl`. */
import { X509Certificate } from 'node:crypto';
import { hasCode } from '../../client/errors.ts';
import type { ByteRange, KeySource } from '../../client/listing/key-scan.ts';
import { getHeader } from '../../client/wire/codec.ts';
import { PermissionType } from '../../proto/generated/enums.ts';
import { type Context, localRead } from './context.ts';
import type { FlagValues } from './global-flags.ts';
import { loadTlsOptions } from './tls.ts';

/** `isLocal` reads one member's own copy. */
export async function openKeySource(context: Context, isLocal: boolean): Promise<KeySource> {
  const { call, values, interrupted } = context;
  const settings = { signal: interrupted };
  const look = await (await context.client()).clientContext.calls.callIfServed('look', {}, localRead, settings);
  return {
    limits: look?.readable,
    async read(range) {
      const request = { success: [{ requestRange: { ...range, serializable: isLocal } }], withClocks: true };
      const response = await call('txn', request, isLocal ? localRead : 'read', settings);
      const { kvs = [], more = false } = response.responses[0]?.responseRange ?? {};
      return { kvs, more, revision: getHeader(response).revision, clocksMs: response.clocksMs.map(Number) };
    },
    isDenied: (error) => hasCode(error, 'permission_denied'),
    async readableRanges() {
      const name = userName(values);
      if (name === undefined) return undefined;
      const ranges: ByteRange[] = [];
      for (const role of (await call('userGet', { name }, 'read', settings)).roles) {
        const { perm } = await call('roleGet', { role }, 'read', settings);
        ranges.push(...perm.filter(({ permType }) => permType !== PermissionType.WRITE));
      }
      return ranges;
    },
  };
}

/** Undefined with a token, which need not show it. */
function userName(values: FlagValues): string | undefined {
  if (values.text('auth-jwt-token') !== '') return undefined;
  const user = values.text('user');
  if (user !== '') return values.text('password') === '' ? user.split(':')[0] : user;
  const cert = loadTlsOptions(values)?.cert;
  return cert === undefined ? undefined : /^CN=(.*)$/m.exec(new X509Certificate(cert).subject)?.[1];
}
