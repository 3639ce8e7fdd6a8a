/** `leasectl unlock` releases a lock that another process holds. */

import type { LockHolder } from '../../../client/client.ts';
import { hasCode } from '../../../client/errors.ts';
import { escapeControls } from '../../../client/listing/escape.ts';
import { formatParticipant } from '../../../client/listing/format.ts';
import { findJob } from '../../diagnosis/job.ts';
import { afterNamespace, type Command, type Context, requireOneArgument, suggestCommand } from '../context.ts';
import { badArgs, generalError } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { withTextIds } from '../output/go-format.ts';
import { formatTable } from '../output/table.ts';

export const unlock: Command = {
  name: 'unlock',
  usage: '<name>',
  summary: "Release another process's lock",
  about: `Deletes the key of each holder of a lock, semaphore or election, and prints who that was. The next waiter acquires it at
once, possibly before the old holder has stopped. A key that may be data is deleted only with --token. Exits with 1 if it
released nothing. See docs/develop/locks.md.`,
  examples: ['unlock invoice/42', 'unlock invoice/42 --token=731  # only the acquisition that "leasectl locks" showed'],
  flags: [
    valueFlag('namespace', '', 'The namespace of the lock'),
    valueFlag('token', '', 'Release only the acquisition with this fencing token'),
  ],
  prints: 'rows',
  noAbbreviation: true,
  async run(context) {
    const { values, output, sink } = context;
    const name = requireOneArgument(context, 'unlock needs the name of a lock, as in: leasectl unlock invoice/42');
    const token = values.isGiven('token') ? values.text('token') : undefined;
    if (token !== undefined && !/^[1-9]\d*$/.test(token)) {
      throw badArgs('--token must be a number from the column TOKEN of "leasectl locks", as in --token=731');
    }
    const client = await context.client();
    const released = await client.unlock(name, token === undefined ? {} : { token }).catch((error: unknown) => {
      if (!hasCode(error, 'invalid_argument') || error.cause === undefined) throw error;
      const { token: its } = error.cause as LockHolder;
      const command = escapeControls(suggestCommand(context, 'unlock', { name, token: its }));
      throw generalError(`${error.message.replace(/;[^;]*$/, '')}; to delete it, run ${command}`);
    });
    const quoted = escapeControls(JSON.stringify(name));
    if (released.length === 0) {
      const problem = token === undefined ? 'has no holder' : `is not held with the token ${token}`;
      throw generalError(`lock ${quoted} ${problem}; ${escapeControls(await adviseOnName(context, name, token))}`);
    }
    const rows = released.map((holder) => [name, String(holder.token), formatParticipant(holder)] as const);
    output.rows({
      simple: () => rows.map(([, held, holder]) => `released ${quoted}, held by ${holder} with the token ${held}\n`),
      table: () => formatTable(['NAME', 'TOKEN', 'HOLDER'], rows),
      json: () => withTextIds({ name, released: released.map(({ remaining: _, ...holder }) => holder) }),
      fields: (lines) => {
        for (const { key, token: held, lease, host = '', pid = 0, label = '' } of released) {
          lines.quoted('Holder', key).plain('Token', held).plain('Lease', lease);
          lines.quoted('Host', host).plain('Pid', pid).quoted('Label', label);
        }
      },
    });
    for (const { host, label, lease } of released) {
      if (host !== undefined || label !== undefined) continue;
      const revoke = suggestCommand(context, 'lease revoke', { name: lease.toString(16), namespace: undefined });
      sink.err(
        `etcd's clients do not watch their lock's key; to make that holder notice, run ${revoke}, which also ends every other key of that lease\n`,
      );
    }
  },
};

async function adviseOnName(context: Context, name: string, token: string | undefined): Promise<string> {
  const rest = afterNamespace(context, name);
  if (rest) return `names omit the namespace, so try ${suggestCommand(context, 'unlock', { name: rest, token })}`;
  const client = await context.client();
  // The user may not be allowed to read a job's keys.
  const job = await findJob(name, async (key) => (await client.get(key))?.value).catch(() => undefined);
  const run = job?.record?.lastRun;
  if (job !== undefined && job.lock !== name && run?.result === 'running') {
    const command = suggestCommand(context, 'unlock', { name: job.lock, token: token ?? run.token });
    return `it is a job, whose run ends with ${command}`;
  }
  const hint = /once:.*\//.test(name) ? "; in a job's lock, a slash is written %2F" : '';
  return `${suggestCommand(context, 'locks')} lists the holders${hint}`;
}
