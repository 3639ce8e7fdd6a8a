/** `leasectl put`, `get`, `del` and `compaction`, with the flags, output and errors of etcdctl. */
import type { Client } from '../../../client/client.ts';
import { LeaseError } from '../../../client/errors.ts';
import { DataCall } from '../../../client/kv/data-calls.ts';
import { findLockKeys, leavesOutLocks } from '../../../client/kv/lock-keys.ts';
import { readerOf } from '../../../client/kv/pages.ts';
import { streamResponses } from '../../../client/transport/server-stream.ts';
import type { WireRange } from '../../../client/values.ts';
import { getHeader, type RequestOf } from '../../../client/wire/codec.ts';
import { administrative } from '../../../proto/administrative.ts';
import type { KeyValue, RangeResponse } from '../../../proto/generated/messages.ts';
import { type Command, type Context, requireOneArgument } from '../context.ts';
import { badArgs, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { deleteFlags, deleteRequest, getFlags, getRequest, putFlags, putRequest } from '../kv-requests.ts';
import { addNamespace, callOnKeys, removeNamespace } from '../namespace.ts';
import { parseInt64 } from '../output/go-format.ts';
import { deleteView, putView, rangeView } from '../output/kv.ts';

const put: Command = {
  name: 'put',
  usage: '<key> [value]',
  summary: 'Write a key',
  about: 'Without [value], reads the value from standard input. Put -- before a key or value that starts with a dash.',
  examples: [
    'put config/db db-1:5432',
    'put worker/7 alive --lease=694d81417acd4c0a  # deleted when the lease ends',
    'put cache/42 page --ttl=30s  # expires after 30 s',
    'put config/tls.pem < tls.pem',
  ],
  flags: [
    ...putFlags,
    valueFlag('ttl', '0s', 'Delete the key after this time, unless it is put again: seconds, or a duration', 'seconds'),
  ],
  async run(context) {
    const request = await putRequest(context.args, context.values, context.input);
    if (context.values.isGiven('ttl')) {
      const ttlMs = context.values.ms('ttl');
      if (ttlMs <= 0) throw badArgs('--ttl must be greater than 0s; omit it for a permanent key');
      if (request.lease !== 0n || request.ignoreLease === true) {
        throw badArgs('--ttl creates a lease and cannot be combined with --lease or --ignore-lease');
      }
      // `leasedTxns` runs a transaction with a new lease of this TTL.
      const { leasedTxns, clientContext } = await context.client();
      const txnWith = (lease: bigint) => ({
        success: [{ requestPut: { ...addNamespace(request, clientContext.namespace), lease } }],
      });
      const { response } = await leasedTxns.run(ttlMs, txnWith, { signal: context.interrupted });
      const prevKv = response.responses[0]?.responsePut?.prevKv ?? null;
      context.output.show(
        putView({ header: response.header, prevKv: removeNamespace(prevKv, clientContext.namespace) }),
      );
      return;
    }
    context.output.show(putView(await callOnKeys(context, 'put', request, 'once')));
  },
};

const get: Command = {
  name: 'get',
  usage: '<key> [range_end]',
  summary: 'Read a key or a range of keys',
  examples: [
    'get config/db',
    'get config/ --prefix --keys-only',
    'get config/db --rev=42  # the value at revision 42',
    'get "" --prefix --count-only -w fields  # count all keys',
  ],
  flags: [...getFlags, switchFlag('stream', 'Stream a large response in parts, if the server supports it (etcd 3.7)')],
  async run(context) {
    const { args, values, output } = context;
    const request = getRequest(args, values);
    if (values.isOn('count-only') && output.isSimple) {
      throw badArgs('--count-only requires `--write-out=fields` or `--write-out=json`');
    }
    const streamed = values.isOn('stream')
      ? await streamRange(await context.client(), request, context.interrupted)
      : undefined;
    const plan = { kind: 'read', withoutLeader: request.serializable === true } as const;
    output.show(rangeView(streamed ?? (await callOnKeys(context, 'range', request, plan))));
  },
};

/**
 * Returns undefined if the server lacks the RPC or sends nothing, and the caller then uses an ordinary range request.
 * The last message carries the fields of the whole response.
 */
async function streamRange(
  client: Client,
  request: RequestOf<'range'>,
  signal: AbortSignal,
): Promise<RangeResponse | undefined> {
  const { clientContext } = client;
  const kvs: KeyValue[] = [];
  let last: RangeResponse | undefined;
  try {
    for await (const { rangeResponse } of streamResponses(
      clientContext,
      'rangeStream',
      addNamespace(request, clientContext.namespace),
      signal,
    )) {
      if (!rangeResponse) continue;
      last = rangeResponse;
      for (const kv of rangeResponse.kvs) kvs.push(kv);
    }
  } catch (error) {
    if (error instanceof LeaseError && error.code === 'unimplemented') return undefined;
    throw error;
  }
  if (last === undefined) return undefined;
  // Like any read of a range, the result leaves out the keys of locks and elections. `correct` removes them.
  const call = new DataCall(clientContext, { kind: 'read' }, { signal });
  return removeNamespace(
    await call.correct(addNamespace(request, clientContext.namespace), { ...last, kvs }),
    clientContext.namespace,
  );
}

const del: Command = {
  name: 'del',
  usage: '<key> [range_end]',
  summary: 'Delete a key or a range of keys',
  examples: ['del config/db', 'del tmp/ --prefix --prev-kv  # also print the deleted keys'],
  flags: deleteFlags,
  async run(context) {
    const request = deleteRequest(context.args, context.values);
    // `administrative` marks the request as an operator's, for the audit log.
    const plan = { kind: 'once', metadata: administrative } as const;
    const response = await callOnKeys(context, 'deleteRange', request, plan);
    context.output.show(deleteView(response));
    if (leavesOutLocks(request)) await reportKeptKeys(context, request, getHeader(response).revision);
  },
};

/**
 * The deletion of a range spares the keys that may belong to locks, so this tells the user if any were kept. The read
 * is cheap even on etcd, because the deletion at `revision` has left little else in the range.
 */
async function reportKeptKeys(context: Context, range: WireRange, revision: bigint): Promise<void> {
  const { clientContext } = await context.client();
  const request = addNamespace({ ...range, revision }, clientContext.namespace);
  try {
    // A deletion spares every key that may be a lock's (`possible`), and not only the `certain` ones.
    const { keys } = await findLockKeys(readerOf(clientContext, { signal: context.interrupted }), request, 'possible');
    if (keys.length === 0) return;
    const kept = keys.length === 1 ? '1 key' : `${keys.length} keys`;
    context.sink.err(`Kept ${kept} that may belong to a lock or an election; --with-locks deletes such keys.\n`);
  } catch (error) {
    // The deletion has been applied. Failing the command because of this read would suggest that it was not.
    if (!(error instanceof LeaseError)) throw error;
  }
}

const compaction: Command = {
  name: 'compaction',
  usage: '<revision>',
  summary: 'Discard key history before a revision',
  examples: ['compact 4711 --physical  # then run defrag to free the disk space'],
  flags: [switchFlag('physical', 'Wait until the old versions have been removed')],
  prints: 'anything',
  async run(context) {
    const parsed = parseInt64(requireOneArgument(context, 'compaction command needs 1 argument'), 10);
    if (!parsed.ok) throw generalError(parsed.error);
    const request = { revision: parsed.value, physical: context.values.isOn('physical') };
    await context.call('compact', request, 'once');
    // The same in every format, as in etcdctl.
    context.sink.out(`compacted revision ${parsed.value}\n`);
  },
};

export const keyCommands: readonly Command[] = [get, put, del, compaction];
