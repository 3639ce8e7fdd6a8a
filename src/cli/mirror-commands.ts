/** `leasectl make-mirror`: copies keys to another cluster, and then every change. */
import type { Client, WatchEvent } from '../client/client.ts';
import { listPages } from '../client/kv/pages.ts';
import { Lanes } from '../client/watch/lanes.ts';
import { Watch } from '../client/watch/watch.ts';
import type { RequestOf } from '../client/wire/codec.ts';
import type { Command, Context } from './context.ts';
import { checkEndpoint, credentials } from './endpoints.ts';
import { badArgs, Exit, exitCodes } from './exit.ts';
import { switchFlag, valueFlag } from './flags.ts';
import { tlsOf } from './tls.ts';

type Operation = NonNullable<RequestOf<'txn'>['success']>[number];

/** Time between two lines with the number of keys written. */
const countMs = 30_000;

const makeMirror: Command = {
  name: 'make-mirror',
  usage: '<destination>',
  summary: 'Copy keys to another cluster, and keep the copy up to date',
  about: `Prints the number of keys written every ${countMs / 1_000} s. Leases are not copied. Each revision is applied atomically
unless it exceeds --max-txn-ops. Exits if the history that it needs has been compacted; restart it without --rev.`,
  examples: ['make-mirror --prefix=config/ 10.1.0.1:2379'],
  flags: [
    valueFlag('prefix', '', 'Copy only keys with this prefix'),
    valueFlag('dest-prefix', '', 'Replace --prefix with this prefix in the destination'),
    switchFlag('no-dest-prefix', 'Remove --prefix from the keys in the destination'),
    valueFlag('rev', '0', 'Skip the initial copy, and mirror changes from this revision on', 'number'),
    valueFlag('max-txn-ops', '128', 'Maximum operations per transaction in the destination', 'number'),
    valueFlag('dest-user', '', 'User in the destination, as name or name:password'),
    valueFlag('dest-password', '', 'The password of --dest-user'),
    { ...switchFlag('dest-insecure-transport', 'Connect to the destination without TLS'), fallback: 'true' },
    valueFlag('dest-cacert', '', 'CA file that verifies the destination, in PEM; enables TLS'),
    valueFlag('dest-cert', '', 'Client certificate file for the destination'),
    valueFlag('dest-key', '', 'Private key of --dest-cert'),
  ],
  async run(context) {
    const { args, values } = context;
    const [destination, ...more] = args;
    if (destination === undefined || more.length > 0) throw badArgs('make-mirror takes one destination argument');
    if (values.isOn('no-dest-prefix') && values.text('dest-prefix') !== '')
      throw badArgs('`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one');
    checkEndpoint(destination);
    const [user, password] = [values.text('dest-user'), values.text('dest-password')];
    const auth = await credentials({ user, password, token: '' }, context.secret);
    const mirror = new Mirror(context, await context.clientOf([destination], { auth, tls: tlsOf(values, 'dest-') }));
    const counting = setInterval(() => context.sink.out(`${mirror.written}\n`), countMs);
    try {
      await mirror.run(await context.client());
    } finally {
      clearInterval(counting);
    }
  },
};

class Mirror {
  readonly #to: Client;
  readonly #prefix: Buffer;
  readonly #toPrefix: Buffer;
  readonly #operationsMax: number;
  readonly #from: bigint;
  readonly #signal: AbortSignal;
  written = 0;

  constructor({ values, interrupted }: Context, to: Client) {
    this.#to = to;
    this.#prefix = Buffer.from(values.text('prefix'));
    const toPrefix = values.text('dest-prefix') === '' ? values.text('prefix') : values.text('dest-prefix');
    this.#toPrefix = Buffer.from(values.isOn('no-dest-prefix') ? '' : toPrefix);
    this.#operationsMax = Math.max(1, Number(values.number('max-txn-ops')));
    this.#from = values.number('rev');
    this.#signal = interrupted;
  }

  async run({ core }: Client): Promise<never> {
    const range = { prefix: this.#prefix };
    let from = this.#from;
    // As in etcdctl, revision 1 also copies everything.
    if (from <= 1n) {
      for await (const { items, revision } of listPages(core, range, { signal: this.#signal })) {
        from = revision + 1n;
        const puts = items.map(({ key, bytes }) => ({ requestPut: { key: this.#renamed(key), value: bytes } }));
        for (let at = 0; at < puts.length; at += this.#operationsMax)
          await this.#write(puts.slice(at, at + this.#operationsMax));
      }
    }
    await using watch = new Watch(new Lanes(core), range, { from, signal: this.#signal });
    for (let events = await watch.batch(); events !== undefined; events = await watch.batch())
      await this.#apply(events);
    throw new Exit(exitCodes.interrupted, '');
  }

  /** One txn per revision, so that readers of the mirror see no partial revision either. */
  async #apply(events: readonly WatchEvent[]): Promise<void> {
    let revision = 0n;
    let waiting: Operation[] = [];
    for (const event of events) {
      if (event.type === 'progress') continue;
      if (event.type === 'resync')
        throw new Exit(exitCodes.error, 'etcdserver: mvcc: required revision has been compacted');
      if (waiting.length === this.#operationsMax || (revision !== 0n && event.revision !== revision)) {
        await this.#write(waiting);
        waiting = [];
      }
      revision = event.revision;
      const key = this.#renamed(event.key);
      waiting.push(
        event.type === 'put' ? { requestPut: { key, value: event.kv.bytes } } : { requestDeleteRange: { key } },
      );
    }
    if (waiting.length > 0) await this.#write(waiting);
  }

  /** Safe to repeat, as the destination has no other writer. */
  async #write(success: readonly Operation[]): Promise<void> {
    await this.#to.core.calls.call('txn', { success }, { kind: 'repeatable' }, { signal: this.#signal });
    this.written += success.length;
  }

  #renamed(key: Uint8Array): Uint8Array {
    return Buffer.concat([this.#toPrefix, key.subarray(this.#prefix.length)]);
  }
}

/** All commands between clusters. */
export const mirrorCommands: readonly Command[] = [makeMirror];
