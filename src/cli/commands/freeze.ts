/** `leasectl lease freeze` and `lease thaw` suspend and resume lease expiry, for maintenance of hosts or the network. */
import { parseDurationMs } from '../../base/argv.ts';
import { LeaseError } from '../../client/errors.ts';
import { type Command, type Context, requireOneArgument } from '../context.ts';
import { badArgs, Exit, exitCodes } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { formatDuration } from '../output/go-format.ts';
import { confirmationView } from '../output/output.ts';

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
    context.output.show(confirmationView(message, notice));
  },
};

const thaw: Command = {
  name: 'lease thaw',
  usage: '',
  summary: 'End a freeze and resume lease expiry',
  flags: [],
  async run(context) {
    if (context.args.length > 0) throw badArgs('lease thaw command accepts no arguments');
    context.output.show(confirmationView(await sendFreeze(context, { forMs: 0n }), 'lease expiry resumed'));
  },
};

async function sendFreeze(context: Context, request: { readonly forMs: bigint; readonly why?: string }) {
  try {
    return await context.call('freeze', request, 'repeatable');
  } catch (error) {
    if (!(error instanceof LeaseError) || error.code !== 'unimplemented') throw error;
    throw new Exit(
      exitCodes.error,
      'freezing leases requires leasehold 0.2.0 on all members; etcd does not support it',
    );
  }
}

export const freezeCommands: readonly Command[] = [freeze, thaw];
