/** `leasectl watch` and its interactive mode, with the arguments, output and exit codes of etcdctl. */

import { WatchStreamPool } from '../../../client/watch/stream-pool.ts';
import { getHeader } from '../../../client/wire/codec.ts';
import type { Event, WatchResponse } from '../../../proto/generated/messages.ts';
import { startChild } from '../child.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, badInput, Exit, exitCodes, generalError } from '../exit.ts';
import { type Flag, parseCommandLine, switchFlag, valueFlag } from '../flags.ts';
import { FlagValues } from '../global-flags.ts';
import { toWireRange } from '../kv-requests.ts';
import { addNamespace, removeNamespace } from '../namespace.ts';
import { quoteGo } from '../output/go-format.ts';
import { eventTypeName, watchView } from '../output/kv.ts';
import { type CreateRequest, isProgress, RawWatcher } from '../raw-watcher.ts';
import { splitWords } from '../txn-parser.ts';

const watchFlags: readonly Flag[] = [
  switchFlag('prefix', 'All keys that begin with <key>'),
  valueFlag('rev', '0', 'Start at this revision; 0 for the next change', 'number'),
  switchFlag('prev-kv', 'Print the previous key and value with each event'),
  switchFlag('cause', 'Print why keys were deleted: deleted, expired, revoked or unknown'),
  switchFlag('progress-notify', 'Print periodic progress notifications'),
  switchFlag('interactive', 'Read `watch …` and `progress` from standard input', 'i'),
];

export const watch: Command = {
  name: 'watch',
  usage: '[key] [range_end] [--] [command args...]',
  summary: 'Print changes of keys as they happen',
  about: `A command after -- runs for each event, with ETCD_WATCH_KEY, ETCD_WATCH_VALUE, ETCD_WATCH_EVENT_TYPE and ETCD_WATCH_REVISION
in its environment. Without arguments, ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END select the keys.`,
  examples: [
    'watch config/ --prefix',
    'watch config/db --rev=42  # replay the changes from revision 42',
    'watch workers/ --prefix --cause  # distinguish crashes from clean exits',
    `watch config/ --prefix -- sh -c 'echo "$ETCD_WATCH_KEY changed"'`,
  ],
  flags: watchFlags,
  async run(context) {
    const { args, childArgv, values } = context;
    // `args` ends with the words after `--`, which are the command to run.
    const keys = args.slice(0, args.length - childArgv.length);
    if (values.isOn('interactive')) return await runInteractive(context);
    const request = buildWatchRequest(context, keys, values);
    const streams = new WatchStreamPool((await context.client()).clientContext);
    await follow(context, openWatcher(streams, request), childArgv, values.isOn('cause'));
  },
};

function openWatcher(streams: WatchStreamPool, request: CreateRequest): RawWatcher {
  return new RawWatcher(streams, addNamespace(request, streams.context.namespace));
}

function buildWatchRequest({ env }: Context, args: readonly string[], values: FlagValues): CreateRequest {
  const [envKey = '', envEnd = ''] = [env['ETCDCTL_WATCH_KEY'], env['ETCDCTL_WATCH_RANGE_END']];
  if (envKey === '' && envEnd !== '') {
    throw badArgs(`ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=${JSON.stringify(envEnd)}`);
  }
  if (envKey !== '' && args.length > 0) throw badArgs('bad number of arguments (found conflicting environment key)');
  const keys = envKey === '' ? args : [envKey, ...(envEnd === '' ? [] : [envEnd])];
  const [key, rangeEnd] = keys;
  if (key === undefined || keys.length > 2) throw badArgs('bad number of arguments');
  const prefix = values.isOn('prefix');
  if (prefix && rangeEnd !== undefined) throw badArgs('`range_end` and `--prefix` are mutually exclusive');
  const range = prefix
    ? toWireRange({ prefix: key })
    : { key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd ?? '') };
  return {
    ...range,
    startRevision: values.number('rev'),
    prevKv: values.isOn('prev-kv'),
    progressNotify: values.isOn('progress-notify'),
  };
}

/** Prints responses and runs the program for each event, until an error occurs or the user interrupts. */
async function follow(
  context: Context,
  watcher: RawWatcher,
  childArgv: readonly string[],
  withCause: boolean,
): Promise<void> {
  const { output, sink } = context;
  const { namespace } = (await context.client()).clientContext;
  for await (const received of watcher.responses()) {
    const response = removeNamespace(received, namespace);
    if (response.canceled) sink.err(`watch was canceled (${describeCancellation(response)})\n`);
    if (isProgress(response)) sink.out(`progress notify: ${getHeader(response).revision}\n`);
    output.show(watchView(response, { withCause }));
    for (const event of response.events) {
      if (childArgv.length > 0) await runForEvent(context, childArgv, response, event);
    }
  }
  throw new Exit(exitCodes.interrupted, 'watch is canceled by the server');
}

/** Like etcd's client, this takes a cancellation without a reason to mean a future revision. */
function describeCancellation({ compactRevision, cancelReason }: WatchResponse): string {
  if (compactRevision !== 0n) return 'etcdserver: mvcc: required revision has been compacted';
  return cancelReason === '' ? 'etcdserver: mvcc: required revision is a future revision' : cancelReason;
}

async function runForEvent(
  context: Context,
  childArgv: readonly string[],
  response: WatchResponse,
  event: Event,
): Promise<void> {
  const env = {
    ETCD_WATCH_REVISION: String(getHeader(response).revision),
    ETCD_WATCH_EVENT_TYPE: JSON.stringify(eventTypeName(event)),
    ETCD_WATCH_KEY: quoteGo(event.kv?.key ?? ''),
    ETCD_WATCH_VALUE: quoteGo(event.kv?.value ?? ''),
  };
  // The event must precede the command's output.
  await context.sink.flush?.();
  const failure = await startChild(childArgv, { ...context.env, ...env }, context.interrupted).ended;
  if (failure === undefined || context.interrupted.aborted) return;
  const words = childArgv.map((word) => JSON.stringify(word)).join(' ');
  context.sink.err(`command [${words}] error (${failure.text})\n`);
  throw generalError();
}

/** Runs one watch per `watch …` line, in parallel, until one fails. As in etcdctl, the end of input is an error. */
async function runInteractive(context: Context): Promise<void> {
  const { sink } = context;
  const streams = new WatchStreamPool((await context.client()).clientContext);
  let fail = (_error: unknown): void => {};
  const failed = new Promise<never>((_, reject) => {
    fail = reject;
  });
  const start = (words: readonly string[]): void => {
    const { args, flags, argsAfterDashes: childArgCount } = parseCommandLine(words, watchFlags);
    const keys = args.slice(0, args.length - childArgCount);
    const values = new FlagValues(watchFlags, flags, {});
    const watcher = openWatcher(streams, buildWatchRequest(context, keys, values));
    follow(context, watcher, args.slice(keys.length), values.isOn('cause')).catch(fail);
  };
  const read = async (): Promise<never> => {
    for await (const line of context.lines()) {
      try {
        const [verb, ...words] = splitWords(line);
        if (verb === 'progress') streams.requestProgress();
        else if (verb === 'watch') start(words);
        else throw badArgs('watch and progress are supported');
      } catch (error) {
        if (!(error instanceof Exit)) throw error;
        sink.err(`Invalid command ${line} (${error.message})\n`);
      }
    }
    throw badInput('error reading watch request line: EOF');
  };
  await Promise.race([read(), failed]);
}
