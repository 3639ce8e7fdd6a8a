/** `leasectl put`, `get`, `del` and `compaction`, with the flags, output and errors of etcdctl. */
import type { Client } from '../client/client.ts';
import { LeaseError } from '../client/errors.ts';
import { answersOf } from '../client/transport/server-stream.ts';
import type { RequestOf } from '../client/wire/codec.ts';
import type { KeyValue, RangeResponse } from '../client/wire/messages.ts';
import { type Command, onlyArgument } from './context.ts';
import { badArgs, Exit, exitCodes } from './exit.ts';
import { switchFlag, valueFlag } from './flags.ts';
import { parseInt64 } from './go-text.ts';
import { deleteFlags, deleteRequest, getFlags, getRequest, putFlags, putRequest } from './key-requests.ts';
import { deleteAnswer, putAnswer, rangeAnswer } from './output/keys.ts';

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
  flags: [...putFlags, valueFlag('ttl', '0s', 'Delete the key after this time, unless it is put again', 'duration')],
  async run(context) {
    const request = await putRequest(context.args, context.values, context.input);
    if (context.values.isGiven('ttl')) {
      const ttlMs = context.values.ms('ttl');
      if (ttlMs === 0) throw badArgs('--ttl needs more than 0s; without it the key stays');
      if (request.lease !== 0n || request.ignoreLease === true)
        throw badArgs('--ttl makes a lease for the key: give no other one');
      const { leasedTxns } = await context.client();
      const txnWith = (lease: bigint) => ({ success: [{ requestPut: { ...request, lease } }] });
      const { answer } = await leasedTxns.run(ttlMs, txnWith, { signal: context.interrupted });
      const prevKv = answer.responses[0]?.responsePut?.prevKv;
      context.output.show(putAnswer({ header: answer.header, prevKv }));
      return;
    }
    context.output.show(putAnswer(await context.call('put', request, 'once')));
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
    if (values.isOn('count-only') && output.isSimple)
      throw badArgs('--count-only is for `--write-out=fields` and `json`: keys are what `simple` prints');
    const streamed = values.isOn('stream')
      ? await streamedRange(await context.client(), request, context.interrupted)
      : undefined;
    const plan = { kind: 'read', withoutLeader: request.serializable === true } as const;
    output.show(rangeAnswer(streamed ?? (await context.call('range', request, plan))));
  },
};

/** Undefined if the server lacks the call. The last part of the answer has the fields that apply to the whole. */
async function streamedRange(
  client: Client,
  request: RequestOf<'range'>,
  signal: AbortSignal,
): Promise<RangeResponse | undefined> {
  const kvs: KeyValue[] = [];
  let last: RangeResponse | undefined;
  try {
    for await (const { rangeResponse } of answersOf(client.core, 'rangeStream', request, signal)) {
      if (!rangeResponse) continue;
      last = rangeResponse;
      for (const kv of rangeResponse.kvs) kvs.push(kv);
    }
  } catch (error) {
    if (error instanceof LeaseError && error.code === 'unimplemented') return undefined;
    throw error;
  }
  return last === undefined ? undefined : { ...last, kvs };
}

const del: Command = {
  name: 'del',
  usage: '<key> [range_end]',
  summary: 'Delete a key or a range of keys',
  examples: ['del config/db', 'del tmp/ --prefix --prev-kv  # also print the deleted keys'],
  flags: deleteFlags,
  async run(context) {
    const request = deleteRequest(context.args, context.values);
    context.output.show(deleteAnswer(await context.call('deleteRange', request, 'once')));
  },
};

const compaction: Command = {
  name: 'compaction',
  usage: '<revision>',
  summary: 'Discard key history before a revision',
  examples: ['compact 4711 --physical  # then run defrag to free the disk space'],
  flags: [switchFlag('physical', 'Wait until the old versions have been removed')],
  prints: 'anything',
  async run(context) {
    const parsed = parseInt64(onlyArgument(context, 'compaction command needs 1 argument'), 10);
    if (!parsed.ok) throw new Exit(exitCodes.error, parsed.why);
    const request = { revision: parsed.value, physical: context.values.isOn('physical') };
    await context.call('compact', request, 'once');
    // The same in every format, as in etcdctl.
    context.sink.out(`compacted revision ${parsed.value}\n`);
  },
};

/** All commands about keys, but for `txn` and `watch`. */
export const keyCommands: readonly Command[] = [get, put, del, compaction];
