/** `leasectl recovery …`: shows and ends the time for which a recovered cluster grants no lock. */
import { LeaseError } from '../../../client/errors.ts';
import { type Command, localRead, requireNoArguments } from '../context.ts';
import { generalError } from '../exit.ts';
import { formatDuration } from '../output/go-format.ts';

const about = `After a restore, a forced start or a start-over, holders of locks that the cluster has lost may still rely on them.
The cluster therefore grants no lock for the longest TTL that it knows of. So does a new cluster that may replace another.`;

const status: Command = {
  name: 'recovery status',
  summary: 'Show whether locks wait after a recovery, and for how long',
  about,
  async run(context) {
    requireNoArguments(context, 'recovery status command accepts no arguments');
    const { header, recovery } = await context.call('look', {}, localRead).catch(explainUnimplemented);
    const { locksLeftMs = 0n, leasedKeysLeftMs = 0n, timeMs = 0n } = recovery ?? {};
    const message = { header, locksLeftMs, leasedKeysLeftMs, timeMs };
    const others = leasedKeysLeftMs > 0n ? `, and other keys with a lease for ${formatLeft(leasedKeysLeftMs)}` : '';
    const lines = [
      `locks wait for another ${formatLeft(locksLeftMs)}${others}`,
      `the cluster was recovered or founded at ${new Date(Number(timeMs)).toISOString()}, and holders from before may still rely on their locks`,
      'if none of them is running, an operator can end the wait with `leasectl recovery end`',
    ];
    const text = locksLeftMs > 0n ? lines.join('\n') : 'locks do not wait';
    context.output.show({ type: 'RecoveryState', message, simple: () => [`${text}\n`] });
  },
};

const end: Command = {
  name: 'recovery end',
  summary: 'End the wait after a recovery, once no holder from before is running',
  about: `${about}
If such a holder is still running, its lock can get a second holder, with a higher fencing token.`,
  async run(context) {
    requireNoArguments(context, 'recovery end command accepts no arguments');
    const message = await context.call('endRecovery', {}, 'repeatable').catch(explainUnimplemented);
    const ended = `the wait has ended ${formatLeft(message.leftMs)} early; \`leasectl locks\` shows the locks that remain from before, and \`leasectl unlock\` ends one`;
    context.output.confirm(message, message.leftMs > 0n ? ended : 'locks do not wait; there is nothing to end');
  },
};

function formatLeft(ms: bigint): string {
  return formatDuration(Math.ceil(Number(ms) / 1_000) * 1_000);
}

function explainUnimplemented(error: unknown): never {
  if (!(error instanceof LeaseError) || error.code !== 'unimplemented') throw error;
  throw generalError('this command requires leasehold 0.7 or later; etcd does not wait after a recovery');
}

export const recoveryCommands: readonly Command[] = [status, end];
