/**
 * Runs the library's own code for unlocking and for controlling jobs over the JSON API, so that the console acts
 * exactly as `leasectl` does. That code needs only transactions and a clock.
 */
import { systemClock } from '../../client/clock.ts';
import type { ClientContext } from '../../client/context.ts';
import { LeaseError } from '../../client/errors.ts';
import type { CallPlan } from '../../client/transport/calls.ts';
import type { RequestOf } from '../../client/wire/codec.ts';
import { administrativeKey, type JobAct } from '../../proto/administrative.ts';
import { ApiError, callUnary, callWrite } from './api.ts';
import { encodeBase64, type JsonKey, parseKeyValue } from './keys.ts';

interface JsonTxn {
  readonly header: { readonly revision: string };
  readonly succeeded?: boolean;
  readonly responses?: readonly {
    readonly response_range?: { readonly kvs?: readonly (JsonKey & { readonly version: string })[] };
    readonly response_delete_range?: { readonly deleted?: string };
  }[];
  readonly clocks_ms?: readonly string[];
  readonly recovery_time_ms?: string;
  readonly recovery_revision?: string;
}

export function libraryContext(namespace: string): ClientContext {
  const clientContext: Pick<ClientContext, 'clock' | 'namespace' | 'closed'> & { readonly calls: object } = {
    calls: { call: callTxn },
    clock: systemClock,
    namespace: new TextEncoder().encode(namespace),
    closed: new AbortController().signal,
  };
  return clientContext as ClientContext;
}

async function callTxn(_name: 'txn', request: RequestOf<'txn'>, { kind, metadata }: CallPlan): Promise<object> {
  const [json, act] = [
    JSON.parse(JSON.stringify(request, encodeField)),
    metadata?.[administrativeKey] as JobAct | undefined,
  ];
  try {
    return parseTxn(
      await (kind === 'read' ? callUnary<JsonTxn>('/v3/kv/txn', json) : callWrite('/v3/kv/txn', json, act)),
    );
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.status === 403) throw new LeaseError('permission_denied', error.message);
    if (!error.isUnavailable) throw new LeaseError('unknown', error.message);
    throw new LeaseError('unavailable', error.message, { retryable: true, mayHaveApplied: kind !== 'read' });
  }
}

/** The JSON API also accepts the library's names of fields, and enums as numbers. */
function encodeField(_name: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return encodeBase64(value);
  return typeof value === 'bigint' ? String(value) : value;
}

function parseTxn({ header, succeeded = false, responses = [], clocks_ms = [], ...recovery }: JsonTxn): object {
  return {
    header: { revision: BigInt(header.revision) },
    succeeded,
    responses: responses.map(({ response_range, response_delete_range }) => ({
      responseRange: {
        kvs: (response_range?.kvs ?? []).map((kv) => ({ ...parseKeyValue(kv), version: BigInt(kv.version) })),
      },
      responseDeleteRange: { deleted: BigInt(response_delete_range?.deleted ?? 0) },
    })),
    clocksMs: clocks_ms.map(BigInt),
    recoveryTimeMs: BigInt(recovery.recovery_time_ms ?? 0),
    recoveryRevision: BigInt(recovery.recovery_revision ?? 0),
  };
}
