/** `leasectl lease freeze` and `lease thaw`: no lease runs out while machines or the network are worked on. */
import { parseDurationMs } from '../base/argv.ts';
import { LeaseError } from '../client/errors.ts';
import { type Command, type Context, onlyArgument } from './context.ts';
import { badArgs, Exit, exitCodes } from './exit.ts';
import { valueFlag } from './flags.ts';
import { durationText } from './go-text.ts';
import { done } from './output/done.ts';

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
    const text = onlyArgument(context, 'lease freeze command needs a duration such as 20m');
    const forMs = parseDurationMs(text);
    if (forMs === undefined || forMs < 1) throw badArgs(`bad duration ${text}: write 20m, 90s or 1h`);
    const request = { forMs: BigInt(Math.round(forMs)), why: context.values.text('why') };
    const message = await ask(context, request);
    const said = `no lease runs out for ${durationText(forMs)}; whoever dies is not replaced until then. \`leasectl lease thaw\` ends it`;
    context.output.show(done(message, said));
  },
};

const thaw: Command = {
  name: 'lease thaw',
  usage: '',
  summary: 'End a freeze and resume lease expiry',
  flags: [],
  async run(context) {
    if (context.args.length > 0) throw badArgs('lease thaw command accepts no arguments');
    context.output.show(done(await ask(context, { forMs: 0n }), 'leases run out again'));
  },
};

async function ask(context: Context, request: { readonly forMs: bigint; readonly why?: string }) {
  try {
    return await context.call('freeze', request, 'repeatable');
  } catch (error) {
    if (!(error instanceof LeaseError) || error.code !== 'unimplemented') throw error;
    throw new Exit(exitCodes.error, 'leases can be frozen once all members run leasehold 0.2.0; etcd cannot do it');
  }
}

/** All commands about freezes. */
export const freezeCommands: readonly Command[] = [freeze, thaw];
