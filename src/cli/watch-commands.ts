/** `leasectl watch`, with the arguments, output and exit codes of etcdctl, also interactive. */

import { Lanes } from '../client/watch/lanes.ts';
import { headerOf } from '../client/wire/codec.ts';
import type { Event, WatchResponse } from '../client/wire/messages.ts';
import { runChild } from './child.ts';
import type { Command, Context } from './context.ts';
import { badArgs, Exit, exitCodes } from './exit.ts';
import { type Flag, readLine, switchFlag, valueFlag } from './flags.ts';
import { Values } from './global-flags.ts';
import { quoteGo } from './go-text.ts';
import { openRange } from './key-requests.ts';
import { watchAnswer } from './output/keys.ts';
import { wordsOf } from './txn-syntax.ts';
import { isProgress, Watching } from './watching.ts';

const watchFlags: readonly Flag[] = [
  switchFlag('prefix', 'All keys that begin with <key>'),
  valueFlag('rev', '0', 'Start at this revision; 0 for the next change', 'number'),
  switchFlag('prev-kv', 'Print the previous key and value with each event'),
  switchFlag('cause', 'Print why keys were deleted: deleted, expired, revoked or unknown'),
  switchFlag('progress-notify', 'Print periodic progress notifications'),
  switchFlag('interactive', 'Read `watch …` and `progress` from standard input', 'i'),
];

const watch: Command = {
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
    const { args, program, values } = context;
    const keys = args.slice(0, args.length - program.length);
    if (values.isOn('interactive')) return await interact(context);
    const asked = wantedOf(context, keys, values);
    const lanes = new Lanes((await context.client()).core);
    await follow(context, new Watching(lanes, asked), program, values.isOn('cause'));
  },
};

function wantedOf(
  { env }: Context,
  given: readonly string[],
  values: Values,
): ConstructorParameters<typeof Watching>[1] {
  const [envKey = '', envEnd = ''] = [env['ETCDCTL_WATCH_KEY'], env['ETCDCTL_WATCH_RANGE_END']];
  if (envKey === '' && envEnd !== '')
    throw badArgs(`ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=${JSON.stringify(envEnd)}`);
  if (envKey !== '' && given.length > 0) throw badArgs('bad number of arguments (found conflicting environment key)');
  const keys = envKey === '' ? given : [envKey, ...(envEnd === '' ? [] : [envEnd])];
  const [key, rangeEnd] = keys;
  if (key === undefined || keys.length > 2) throw badArgs('bad number of arguments');
  const prefix = values.isOn('prefix');
  if (prefix && rangeEnd !== undefined) throw badArgs('`range_end` and `--prefix` are mutually exclusive');
  const range = prefix ? openRange(key, true) : { key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd ?? '') };
  return {
    ...range,
    startRevision: values.number('rev'),
    prevKv: values.isOn('prev-kv'),
    progressNotify: values.isOn('progress-notify'),
  };
}

/** Prints answers, and runs the program for each event. Ends only with an error or when the user interrupts. */
async function follow(
  context: Context,
  watching: Watching,
  program: readonly string[],
  withCause = false,
): Promise<void> {
  const { output, sink } = context;
  for await (const answer of watching.answers()) {
    if (answer.canceled) sink.err(`watch was canceled (${reasonOf(answer)})\n`);
    if (isProgress(answer)) sink.out(`progress notify: ${headerOf(answer).revision}\n`);
    output.show(watchAnswer(answer, withCause));
    for (const event of answer.events) if (program.length > 0) await runFor(context, program, answer, event);
  }
  throw new Exit(exitCodes.interrupted, 'watch is canceled by the server');
}

function reasonOf({ compactRevision, cancelReason }: WatchResponse): string {
  if (compactRevision !== 0n) return 'etcdserver: mvcc: required revision has been compacted';
  return cancelReason === '' ? 'etcdserver: mvcc: required revision is a future revision' : cancelReason;
}

async function runFor(
  context: Context,
  program: readonly string[],
  answer: WatchResponse,
  { type, kv }: Event,
): Promise<void> {
  const env = {
    ETCD_WATCH_REVISION: String(headerOf(answer).revision),
    ETCD_WATCH_EVENT_TYPE: JSON.stringify(type === 0 ? 'PUT' : 'DELETE'),
    ETCD_WATCH_KEY: quoteGo(kv?.key ?? new Uint8Array()),
    ETCD_WATCH_VALUE: quoteGo(kv?.value ?? new Uint8Array()),
  };
  const failure = await runChild(program, { ...context.env, ...env }, context.interrupted);
  if (failure === undefined || context.interrupted.aborted) return;
  const words = program.map((word) => JSON.stringify(word)).join(' ');
  context.sink.err(`command [${words}] error (${failure.text})\n`);
  throw new Exit(exitCodes.error, '');
}

/** Runs one watch per `watch …` line, in parallel, until the input ends or a watch fails. */
async function interact(context: Context): Promise<void> {
  const { sink } = context;
  const lanes = new Lanes((await context.client()).core);
  let fail = (_error: unknown): void => {};
  const failed = new Promise<never>((_, reject) => {
    fail = reject;
  });
  const start = (words: readonly string[]): void => {
    const { args, flags, behindDashes } = readLine(words, watchFlags);
    const keys = args.slice(0, args.length - behindDashes);
    const values = new Values(watchFlags, flags, {});
    const watching = new Watching(lanes, wantedOf(context, keys, values));
    follow(context, watching, args.slice(keys.length), values.isOn('cause')).catch(fail);
  };
  const read = async (): Promise<never> => {
    const lines = context.lines();
    for (let line = await lines.next(); line.done !== true; line = await lines.next()) {
      try {
        const [verb, ...words] = wordsOf(line.value);
        if (verb === 'progress') lanes.requestProgress();
        else if (verb === 'watch') start(words);
        else throw badArgs('watch and progress are supported');
      } catch (error) {
        if (!(error instanceof Exit)) throw error;
        sink.err(`Invalid command ${line.value} (${error.message})\n`);
      }
    }
    throw new Exit(exitCodes.badInput, 'error reading watch request line: EOF');
  };
  await Promise.race([read(), failed]);
}

/** All commands that watch. */
export const watchCommands: readonly Command[] = [watch];
