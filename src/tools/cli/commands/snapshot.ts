/**
 * The `leasectl snapshot` commands. A snapshot is written under a temporary name, and renamed once it is synced and its
 * hash is correct, so that the final name always refers to a complete file.
 */
import { open, rm } from 'node:fs/promises';
import { LeaseError } from '../../../client/errors.ts';
import { streamResponses } from '../../../client/transport/server-stream.ts';
import { renamePath } from '../../../platform/files.ts';
import { type Command, type Context, requireOneArgument } from '../context.ts';
import { badArgs, deadlineExceeded, Exit, formatError, generalError } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { formatBytes } from '../output/go-format.ts';
import { tableView } from '../output/output.ts';
import { addBackup } from '../snapshot/backup-directory.ts';
import { checkHash, inspectSnapshot, snapshotError } from '../snapshot/contents.ts';

const save: Command = {
  name: 'snapshot save',
  usage: '<file>',
  summary: 'Save a backup to a file',
  about: 'Requires exactly one endpoint. There is no timeout unless --command-timeout is given.',
  examples: ['snapshot save backup.db --endpoints=10.0.0.1:2379'],
  prints: 'anything',
  async run(context) {
    const file = requireOneArgument(context, 'snapshot save expects one argument');
    // This getter throws for an unsupported output format.
    void context.output;
    const endpoints = await context.endpoints();
    const isFromFile = context.values.text('cluster-file') !== '' && !context.values.isGiven('endpoints');
    if (isFromFile) await requireCurrentState(context);
    else if (endpoints.length !== 1) {
      throw snapshotError(`snapshot must be requested to one selected node, not multiple [${endpoints.join(' ')}]`);
    }
    await saveTo(context, file);
  },
};

const backup: Command = {
  name: 'snapshot backup',
  usage: '<directory>',
  summary: 'Save a timestamped snapshot in a directory and delete the oldest ones',
  about:
    'For scheduled backups. Fails without deleting a backup if the member has no quorum or the snapshot cannot be saved.',
  examples: ['snapshot backup /var/backups/leasehold --keep=24'],
  flags: [valueFlag('keep', '24', 'Number of backups to keep', 'number')],
  prints: 'anything',
  async run(context) {
    const directory = requireOneArgument(context, 'snapshot backup expects one argument');
    const keep = Number(context.values.number('keep'));
    if (keep < 1) throw badArgs('--keep must be at least 1');
    await requireCurrentState(context);
    const { deleted, foreign } = await addBackup(directory, keep, (file) => saveTo(context, file));
    for (const file of deleted) context.sink.out(`Deleted ${file}\n`);
    if (foreign.length > 0) context.sink.out(`Kept the backups of another history, up to ${foreign[0]}\n`);
  },
};

/**
 * An isolated member serves stale snapshots, which would replace good backups. A linearizable read fails on such a
 * member. A learner serves none, but its status shows whether it has a leader and has caught up. The client stays with
 * the member that passes this check.
 */
async function requireCurrentState(context: Context): Promise<void> {
  const { isLearner, errors } = await context.call('status', {}, 'read');
  if (!isLearner) return void (await context.call('range', { key: Buffer.from('health') }, 'read'));
  const problem = errors.find((error) => !error.includes('alarm:NOSPACE'));
  if (problem !== undefined) throw snapshotError(`this learner may be out of date (${problem}); use another member`);
}

async function saveTo(context: Context, file: string): Promise<void> {
  const partialPath = `${file}.part`;
  let version: string;
  try {
    version = await download(context, partialPath);
    checkHash(partialPath, file);
    await renamePath(partialPath, file);
  } catch (error) {
    await rm(partialPath, { force: true });
    if (error instanceof Exit) throw error;
    throw snapshotError(error instanceof LeaseError ? formatError(error) : String((error as Error).message));
  }
  // The same in every format, as in etcdctl.
  context.sink.out(`Snapshot saved at ${file}\n${version === '' ? '' : `Server version ${version}\n`}`);
}

/** Resolves to the server's version, or to an empty string if it sends none. */
async function download(context: Context, partialPath: string): Promise<string> {
  const { clientContext } = await context.client();
  const { values, interrupted } = context;
  const timeout = values.isGiven('command-timeout') ? AbortSignal.timeout(values.ms('command-timeout')) : undefined;
  const signal = timeout === undefined ? interrupted : AbortSignal.any([interrupted, timeout]);
  const handle = await open(partialPath, 'w', 0o600);
  let serverVersion = '';
  try {
    for await (const { blob, version } of streamResponses(clientContext, 'snapshot', {}, signal)) {
      await handle.writeFile(blob);
      serverVersion = version;
    }
    await handle.sync();
  } catch (error) {
    const timedOut = timeout?.aborted === true && error instanceof LeaseError && error.code === 'cancelled';
    throw timedOut
      ? snapshotError(`${deadlineExceeded}: give the snapshot a longer --command-timeout, or none`)
      : error;
  } finally {
    await handle.close();
  }
  return serverVersion;
}

const status: Command = {
  name: 'snapshot status',
  usage: '<file>',
  summary: 'Verify a snapshot file and summarize its contents',
  about: 'Accepts snapshots of leasehold and etcd. To restore one, use `leasehold restore`.',
  prints: 'rows',
  async run(context) {
    const file = requireOneArgument(context, 'snapshot status requires exactly one argument');
    const { output } = context;
    const { hash, revision, totalKey, totalSize } = inspectSnapshot(file);
    const row = [hash.toString(16), String(revision), String(totalKey), formatBytes(BigInt(totalSize))];
    output.rows({
      ...tableView(['HASH', 'REVISION', 'TOTAL KEYS', 'TOTAL SIZE'], [row]),
      json: () => ({ hash, revision, totalKey, totalSize }),
      fields: (lines) =>
        lines.plain('Hash', hash).plain('Revision', revision).plain('Keys', totalKey).plain('Size', totalSize),
    });
  },
};

/** etcdctl had this command up to version 3.5. */
const restore: Command = {
  name: 'snapshot restore',
  usage: '<file>',
  summary: 'Not supported; use `leasehold restore`',
  async run() {
    throw generalError('not supported by leasectl; use leasehold restore FILE --data-dir=DIR');
  },
};

export const snapshotCommands: readonly Command[] = [save, backup, status, restore];
