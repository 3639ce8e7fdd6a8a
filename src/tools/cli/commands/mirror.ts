/** `leasectl make-mirror`: copies keys to another cluster, and then every change. */
import type { Client, WatchEvent } from '../../../client/client.ts';
import { listPages } from '../../../client/kv/pages.ts';
import { WatchStreamPool } from '../../../client/watch/stream-pool.ts';
import { Watch } from '../../../client/watch/watch.ts';
import type { Sparse } from '../../../client/wire/codec.ts';
import type { RequestOp } from '../../../proto/generated/messages.ts';
import { type Command, type Context, requireOneArgument } from '../context.ts';
import { checkEndpoint, resolveCredentials } from '../endpoints.ts';
import { badArgs, Exit, exitCodes, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { MirrorWriter } from '../mirror-writer.ts';
import { loadTlsOptions } from '../tls.ts';

/** How often the number of written keys is printed. */
const reportIntervalMs = 30_000;

export const makeMirror: Command = {
  name: 'make-mirror',
  usage: '<destination>',
  summary: 'Copy keys to another cluster, and keep the copy up to date',
  about: `Prints the number of keys written every ${reportIntervalMs / 1_000} s. Leases are not copied. Each revision is applied atomically
unless it exceeds --max-txn-ops. Exits if the history that it needs has been compacted; restart it without --rev.
A put that timed out at the destination may still be applied, and recreate a key that was deleted meanwhile.`,
  examples: ['make-mirror --prefix=config/ 10.1.0.1:2379'],
  flags: [
    valueFlag('prefix', '', 'Copy only keys with this prefix'),
    valueFlag('dest-prefix', '', 'Replace --prefix with this prefix in the destination'),
    switchFlag('no-dest-prefix', 'Remove --prefix from the keys in the destination'),
    valueFlag('rev', '0', 'Skip the initial copy, and mirror changes from this revision on', 'number'),
    valueFlag('max-txn-ops', '128', 'Maximum operations per transaction in the destination', 'number'),
    valueFlag('dest-user', '', 'User in the destination, as name or name:password'),
    valueFlag('dest-password', '', 'The password of --dest-user'),
    { ...switchFlag('dest-insecure-transport', 'Connect to the destination without TLS'), defaultValue: 'true' },
    valueFlag('dest-cacert', '', 'CA file that verifies the destination, in PEM; enables TLS'),
    valueFlag('dest-cert', '', 'Client certificate file for the destination'),
    valueFlag('dest-key', '', 'Private key of --dest-cert'),
  ],
  async run(context) {
    const { values } = context;
    const destination = requireOneArgument(context, 'make-mirror takes one destination argument');
    if (values.isOn('no-dest-prefix') && values.text('dest-prefix') !== '') {
      throw badArgs('`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one');
    }
    checkEndpoint(destination);
    const [user, password] = [values.text('dest-user'), values.text('dest-password')];
    const auth = await resolveCredentials({ user, password, token: '' }, context.promptSecret);
    const tls = loadTlsOptions(values, 'dest-');
    const mirror = new Mirror(context, await context.clientFor([destination], { auth, tls }));
    const reportTimer = setInterval(() => context.sink.out(`${mirror.writtenCount}\n`), reportIntervalMs);
    try {
      await mirror.run(await context.client());
    } finally {
      clearInterval(reportTimer);
    }
  },
};

class Mirror {
  readonly #writer: MirrorWriter;
  readonly #prefix: Buffer;
  readonly #destinationPrefix: Buffer;
  readonly #operationsMax: number;
  readonly #startRevision: bigint;
  readonly #signal: AbortSignal;
  writtenCount = 0;

  constructor({ values, interrupted }: Context, destination: Client) {
    this.#writer = new MirrorWriter(destination.clientContext, interrupted);
    this.#prefix = Buffer.from(values.text('prefix'));
    const destinationPrefix = values.text('dest-prefix') || values.text('prefix');
    this.#destinationPrefix = Buffer.from(values.isOn('no-dest-prefix') ? '' : destinationPrefix);
    this.#operationsMax = Math.max(1, Number(values.number('max-txn-ops')));
    this.#startRevision = values.number('rev');
    this.#signal = interrupted;
  }

  async run({ clientContext }: Client): Promise<never> {
    const range = { prefix: this.#prefix };
    let from = this.#startRevision;
    // As in etcdctl, revision 1 also copies everything.
    if (from <= 1n) {
      for await (const { items, revision } of listPages(clientContext, range, { signal: this.#signal })) {
        from = revision + 1n;
        const puts = items.map(({ key, bytes }) => ({ requestPut: { key: this.#mapKey(key), value: bytes } }));
        for (let at = 0; at < puts.length; at += this.#operationsMax) {
          await this.#write(puts.slice(at, at + this.#operationsMax));
        }
      }
    }
    await using watch = new Watch(new WatchStreamPool(clientContext), range, { from, signal: this.#signal });
    for (let events = await watch.batch(); events !== undefined; events = await watch.batch()) {
      await this.#apply(events);
    }
    throw new Exit(exitCodes.interrupted, '');
  }

  /**
   * Writes each source revision in one txn, so that it is atomic in the destination too, unless it exceeds
   * `--max-txn-ops`.
   */
  async #apply(events: readonly WatchEvent[]): Promise<void> {
    let revision = 0n;
    let pending: Sparse<RequestOp>[] = [];
    for (const event of events) {
      if (event.type === 'progress') continue;
      if (event.type === 'resync') throw generalError('etcdserver: mvcc: required revision has been compacted');
      if (pending.length === this.#operationsMax || (revision !== 0n && event.revision !== revision)) {
        await this.#write(pending);
        pending = [];
      }
      revision = event.revision;
      const key = this.#mapKey(event.key);
      pending.push(
        event.type === 'put' ? { requestPut: { key, value: event.kv.bytes } } : { requestDeleteRange: { key } },
      );
    }
    if (pending.length > 0) await this.#write(pending);
  }

  async #write(success: readonly Sparse<RequestOp>[]): Promise<void> {
    await this.#writer.write(success);
    this.writtenCount += success.length;
  }

  #mapKey(key: Uint8Array): Uint8Array {
    return Buffer.concat([this.#destinationPrefix, key.subarray(this.#prefix.length)]);
  }
}
