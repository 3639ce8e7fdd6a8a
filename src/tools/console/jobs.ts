/** Reads the keys of jobs, and the user's permissions, through the JSON API. */
import type { ByteRange, JobSource } from '../../client/listing/job-scan.ts';
import { ApiError, callUnary, signedInUser } from './api.ts';
import { decodeBase64 } from './format.ts';
import { encodeBase64, type JsonKey, parseKeyValue } from './keys.ts';

interface JsonTxn {
  readonly header: { readonly revision: string };
  readonly responses: readonly {
    readonly response_range: { readonly kvs?: readonly JsonKey[]; readonly more?: boolean };
  }[];
  readonly clocks_ms?: readonly string[];
}

interface JsonRole {
  readonly perm?: readonly Readonly<Partial<Record<'permType' | 'key' | 'range_end', string>>>[];
}

/** With `serializable`, the member reads its own copy. */
export function jobSource(serializable: boolean): JobSource {
  return {
    async read({ key, rangeEnd, keysOnly, limit, revision }) {
      const range = { key: encodeBase64(key), range_end: encodeBase64(rangeEnd), keys_only: keysOnly, serializable };
      const success = [{ request_range: { ...range, limit: String(limit), revision: String(revision) } }];
      const {
        header,
        responses,
        clocks_ms = [],
      } = await callUnary<JsonTxn>('/v3/kv/txn', { success, with_clocks: true });
      const { kvs = [], more = false } = responses[0]?.response_range ?? {};
      return { kvs: kvs.map(parseKeyValue), more, revision: BigInt(header.revision), clocksMs: clocks_ms.map(Number) };
    },
    isDenied: (error) => error instanceof ApiError && error.status === 403,
    async readableRanges() {
      const name = signedInUser();
      if (name === undefined) return undefined;
      const { roles = [] } = await callUnary<{ readonly roles?: readonly string[] }>('/v3/auth/user/get', { name });
      const found = await Promise.all(roles.map((role) => callUnary<JsonRole>('/v3/auth/role/get', { role })));
      return found
        .flatMap(({ perm = [] }) => perm.filter(({ permType }) => permType !== 'WRITE'))
        .map(({ key, range_end }): ByteRange => ({ key: decodeBase64(key), rangeEnd: decodeBase64(range_end) }));
    },
  };
}
