/** `leasectl lease …`, with the arguments, output and exit codes of etcdctl. */
import type { Renewed } from '../../client/client.ts';
import { LeaseError } from '../../client/errors.ts';
import { type Command, type Context, parseLeaseId, requireOneArgument } from '../context.ts';
import { formatError } from '../errors.ts';
import { badArgs, Exit, exitCodes } from '../exit.ts';
import { switchFlag } from '../flags.ts';
import { hex16, parseInt64 } from '../output/go-format.ts';
import { headerJson, leaseView } from '../output/output.ts';
import type { Piece } from '../output/text.ts';
import { leaseList } from './lease-list.ts';

const grant: Command = {
  name: 'lease grant',
  usage: '<ttl>',
  summary: 'Create a lease with a TTL in seconds',
  examples: ['lease grant 60'],
  flags: [],
  async run(context) {
    const ttl = parseInt64(requireOneArgument(context, 'lease grant command needs TTL argument'), 10);
    if (!ttl.ok) throw badArgs(`bad TTL (${ttl.error})`);
    const message = await withErrorPrefix(
      context.call('leaseGrant', { TTL: ttl.value }, 'once'),
      'failed to grant lease',
    );
    context.output.show(
      leaseView<'LeaseGrantResponse'>({
        type: 'LeaseGrantResponse',
        message,
        simple: () => [`lease ${hex16(message.ID)} granted with TTL(${message.TTL}s)\n`],
        fields: (lines) => lines.header(message.header).lease('ID', message.ID).plain('TTL', message.TTL),
        json: () => ({ ...headerJson(message), ID: message.ID, TTL: message.TTL, Error: message.error }),
      }),
    );
  },
};

const revoke: Command = {
  name: 'lease revoke',
  usage: '<leaseID>',
  summary: 'Revoke a lease and delete its keys',
  flags: [],
  async run(context) {
    const id = parseLeaseId(requireOneArgument(context, 'lease revoke command needs 1 argument'));
    const message = await withErrorPrefix(context.call('leaseRevoke', { ID: id }, 'once'), 'failed to revoke lease');
    const simple = (): readonly Piece[] => [`lease ${hex16(id)} revoked\n`];
    context.output.show({ type: 'LeaseRevokeResponse', message, simple });
  },
};

const timeToLive: Command = {
  name: 'lease timetolive',
  usage: '<leaseID>',
  summary: 'Show the remaining time of a lease',
  examples: ['lease timetolive 694d81417acd4c0a --keys'],
  flags: [switchFlag('keys', 'Also list the attached keys')],
  async run(context) {
    const id = parseLeaseId(requireOneArgument(context, 'lease timetolive command needs lease ID as argument'));
    const keys = context.values.isOn('keys');
    const message = await context.call('leaseTimeToLive', { ID: id, keys }, 'read');
    const { ID, TTL, grantedTTL } = message;
    const simple = (): readonly Piece[] => {
      if (grantedTTL === 0n && TTL === -1n) return [`lease ${hex16(ID)} already expired\n`];
      const text = `lease ${hex16(ID)} granted with TTL(${grantedTTL}s), remaining(${TTL}s)`;
      const listed = message.keys.flatMap((key, i) => (i === 0 ? [key] : [' ', key]));
      return keys ? [`${text}, attached keys([`, ...listed, '])\n'] : [`${text}\n`];
    };
    context.output.show(
      leaseView<'LeaseTimeToLiveResponse'>({
        type: 'LeaseTimeToLiveResponse',
        message,
        simple,
        fields: (lines) => {
          lines.header(message.header).lease('ID', ID).plain('TTL', TTL).plain('GrantedTTL', grantedTTL);
          for (const key of message.keys) lines.quoted('Key', key);
        },
        json: () => {
          const list = message.keys.length === 0 ? null : message.keys;
          return { ...headerJson(message), id: ID, ttl: TTL, 'granted-ttl': grantedTTL, keys: list };
        },
      }),
    );
  },
};

const keepAlive: Command = {
  name: 'lease keep-alive',
  usage: '<leaseID>',
  summary: 'Renew a lease until interrupted',
  examples: ['lease keep-alive 694d81417acd4c0a', 'lease keep-alive --once 694d81417acd4c0a'],
  flags: [switchFlag('once', 'Renew once and exit')],
  async run(context) {
    const id = parseLeaseId(requireOneArgument(context, 'lease keep-alive command needs lease ID as argument'));
    const client = await context.client();
    try {
      if (context.values.isOn('once')) await printRenewal(context, await client.keepAliveOnce(id));
      else {
        for await (const renewal of client.keepAlive(id, { signal: context.interrupted }))
          await printRenewal(context, renewal);
        printLeaseGone(context, id);
      }
    } catch (error) {
      if (!(error instanceof LeaseError)) throw error;
      if (error.code !== 'lease_not_found') throw new Exit(exitCodes.badConnection, formatError(error));
      if (context.values.isOn('once')) throw new Exit(exitCodes.badConnection, 'etcdserver: requested lease not found');
      printLeaseGone(context, id);
    }
  },
};

function printLeaseGone({ output, sink }: Context, id: bigint): void {
  if (output.isSimple) sink.out(`lease ${hex16(id)} expired or revoked.\n`);
}

/** The client library does not return the headers of keep-alive responses. Formats that print one get it from a TimeToLive request. */
async function printRenewal(context: Context, { id, ttlMs }: Renewed): Promise<void> {
  const { header } = context.output.isSimple ? {} : await context.call('leaseTimeToLive', { ID: id }, 'read');
  const message = { header, ID: id, TTL: BigInt(Math.floor(ttlMs / 1_000)) };
  context.output.show(
    leaseView<'LeaseKeepAliveResponse'>({
      type: 'LeaseKeepAliveResponse',
      message,
      simple: () => [`lease ${hex16(id)} keepalived with TTL(${message.TTL})\n`],
      fields: (lines) => lines.header(header).lease('ID', id).plain('TTL', message.TTL),
      json: () => ({ ...headerJson(message), ID: id, TTL: message.TTL }),
    }),
  );
}

/** Wraps an error as `prefix (message)`, as etcdctl does. */
async function withErrorPrefix<T>(call: Promise<T>, prefix: string): Promise<T> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof LeaseError) throw new Exit(exitCodes.error, `${prefix} (${formatError(error)})`);
    throw error;
  }
}

export const leaseCommands: readonly Command[] = [grant, keepAlive, timeToLive, revoke, leaseList];
