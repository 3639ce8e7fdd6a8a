/** `leasectl lease …`, with the arguments, output and exit codes of etcdctl. Only leasehold has `freeze` and `thaw`. */

import { parseDurationMs } from '../../../base/argv.ts';
import type { Renewed } from '../../../client/client.ts';
import { LeaseError } from '../../../client/errors.ts';
import { isTransient, recordRetry } from '../../../client/refusals.ts';
import { administrative } from '../../../proto/administrative.ts';
import { type Command, type Context, parseLeaseId, requireNoArguments, requireOneArgument } from '../context.ts';
import { badArgs, Exit, exitCodes, formatError, generalError } from '../exit.ts';
import { parseSeconds, switchFlag, valueFlag } from '../flags.ts';
import { formatDuration, hex16, parseInt64 } from '../output/go-format.ts';
import type { SimpleStyle } from '../output/output.ts';
import type { Piece } from '../output/text.ts';
import { leaseList } from './lease-list.ts';

const grant: Command = {
  name: 'lease grant',
  usage: '<ttl>',
  summary: 'Create a lease with a TTL in seconds, or with a duration',
  examples: ['lease grant 60', 'lease grant 5m'],
  async run(context) {
    const text = requireOneArgument(context, 'lease grant command needs TTL argument');
    // A duration such as 5m is converted to seconds first. Any other text must be a whole number of seconds.
    const ttl = parseInt64(parseDurationMs(text) === undefined ? text : String(parseSeconds(text)), 10);
    if (!ttl.ok) throw badArgs(`bad TTL (${ttl.error})`);
    const message = await context.call('leaseGrant', { TTL: ttl.value }, 'once').catch(failedTo('grant'));
    context.output.showLease({
      type: 'LeaseGrantResponse',
      message,
      simple: () => [`lease ${hex16(message.ID)} granted with TTL(${message.TTL}s)\n`],
      fields: (lines) => lines.lease('ID', message.ID).plain('TTL', message.TTL),
      json: () => ({ ID: message.ID, TTL: message.TTL, Error: message.error }),
    });
  },
};

const revoke: Command = {
  name: 'lease revoke',
  usage: '<leaseID>',
  summary: 'Revoke a lease and delete its keys',
  async run(context) {
    const id = parseLeaseId(requireOneArgument(context, 'lease revoke command needs 1 argument'));
    // `administrative` marks the request as an operator's, for the audit log.
    const message = await context
      .call('leaseRevoke', { ID: id }, { kind: 'once', metadata: administrative })
      .catch(failedTo('revoke'));
    context.output.confirm(message, `lease ${hex16(id)} revoked`);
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
    const withKeys = context.values.isOn('keys');
    const message = await context.call('leaseTimeToLive', { ID: id, keys: withKeys }, 'read');
    const { ID, TTL, grantedTTL } = message;
    const simple = ({ showName }: SimpleStyle): readonly Piece[] => {
      if (grantedTTL === 0n && TTL === -1n) return [`lease ${hex16(ID)} already expired\n`];
      const text = `lease ${hex16(ID)} granted with TTL(${grantedTTL}s), remaining(${TTL}s)`;
      const listed = message.keys.map(showName).flatMap((key, i) => (i === 0 ? [key] : [' ', key]));
      return withKeys ? [`${text}, attached keys([`, ...listed, '])\n'] : [`${text}\n`];
    };
    context.output.showLease({
      type: 'LeaseTimeToLiveResponse',
      message,
      simple,
      fields: (lines) => {
        lines.lease('ID', ID).plain('TTL', TTL).plain('GrantedTTL', grantedTTL);
        for (const key of message.keys) lines.quoted('Key', key);
      },
      json: () => ({
        id: ID,
        ttl: TTL,
        'granted-ttl': grantedTTL,
        keys: message.keys.length === 0 ? null : message.keys,
      }),
    });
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
    const isOnce = context.values.isOn('once');
    try {
      if (isOnce) return await printRenewal(context, await client.keepAliveOnce(id));
      for await (const renewal of client.keepAlive(id, { signal: context.interrupted })) {
        await printRenewal(context, renewal).catch((error: unknown) => {
          if (!isTransient(error)) throw error;
          // The lease was renewed, and only the request for a header to print has failed. The next renewal is printed.
          recordRetry(client.clientContext, 'the output of renewals', error);
        });
      }
    } catch (error) {
      if (!(error instanceof LeaseError)) throw error;
      if (error.code !== 'lease_not_found') throw new Exit(exitCodes.badConnection, formatError(error));
      if (isOnce) throw new Exit(exitCodes.badConnection, 'etcdserver: requested lease not found');
      // Without --once, the end of the lease is the normal end of the command.
    }
    if (context.output.isSimple) context.sink.out(`lease ${hex16(id)} expired or revoked.\n`);
  },
};

/**
 * The client library does not return the headers of keep-alive responses. Formats that print one get it from a
 * TimeToLive request.
 */
async function printRenewal(context: Context, { id, ttlMs }: Renewed): Promise<void> {
  const { header = null } = context.output.isSimple ? {} : await context.call('leaseTimeToLive', { ID: id }, 'read');
  const message = { header, ID: id, TTL: BigInt(Math.floor(ttlMs / 1_000)) };
  context.output.showLease({
    type: 'LeaseKeepAliveResponse',
    message,
    simple: () => [`lease ${hex16(id)} keepalived with TTL(${message.TTL})\n`],
    fields: (lines) => lines.lease('ID', id).plain('TTL', message.TTL),
    json: () => ({ ID: id, TTL: message.TTL }),
  });
}

/** Returns a handler that rethrows a request error with etcdctl's text. */
function failedTo(verb: string): (error: unknown) => never {
  return (error) => {
    throw error instanceof LeaseError ? generalError(`failed to ${verb} lease (${formatError(error)})`) : error;
  };
}

const freeze: Command = {
  name: 'lease freeze',
  usage: '<duration>',
  summary: 'Suspend lease expiry for up to an hour',
  about: `Use it before maintenance, so that paused or disconnected clients keep their keys. Renewals, grants and revocations continue.
When the freeze ends, each lease has the time left that it had before. A holder that crashes meanwhile is not replaced
unless you revoke its lease. A disconnected client still considers its locks lost after their TTL.`,
  examples: ['lease freeze 20m --why="new switch"', 'lease thaw'],
  flags: [valueFlag('why', '', 'Reason to record in the log of every member')],
  async run(context) {
    const text = requireOneArgument(context, 'lease freeze command needs a duration such as 20m');
    const forMs = parseDurationMs(text);
    if (forMs === undefined || forMs < 1) throw badArgs(`bad duration ${text}: write 20m, 90s or 1h`);
    const request = { forMs: BigInt(Math.round(forMs)), why: context.values.text('why') };
    const message = await sendFreeze(context, request);
    const notice =
      `lease expiry is suspended for ${formatDuration(forMs)}; failed holders are not replaced until then. ` +
      '`leasectl lease thaw` resumes it';
    context.output.confirm(message, notice);
  },
};

const thaw: Command = {
  name: 'lease thaw',
  summary: 'End a freeze and resume lease expiry',
  async run(context) {
    requireNoArguments(context, 'lease thaw command accepts no arguments');
    context.output.confirm(await sendFreeze(context, { forMs: 0n }), 'lease expiry resumed');
  },
};

async function sendFreeze(context: Context, request: { readonly forMs: bigint; readonly why?: string }) {
  try {
    return await context.call('freeze', request, 'once');
  } catch (error) {
    if (!(error instanceof LeaseError) || error.code !== 'unimplemented') throw error;
    throw generalError('freezing leases requires leasehold; etcd does not support it');
  }
}

export const leaseCommands: readonly Command[] = [grant, keepAlive, timeToLive, revoke, leaseList, freeze, thaw];
