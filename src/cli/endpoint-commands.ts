/** `leasectl endpoint …`: the state of each endpoint. Queries all in parallel and shows them in order. */
import { LeaseError } from '../client/errors.ts';
import type { CallPlan } from '../client/transport/calls.ts';
import { headerOf, type RequestOf, type ResponseOf } from '../client/wire/codec.ts';
import type { StatusResponse } from '../client/wire/messages.ts';
import type { CallName } from '../client/wire/schema.ts';
import type { Command, Context } from './context.ts';
import { errorText } from './errors.ts';
import { Exit, exitCodes } from './exit.ts';
import { switchFlag, valueFlag } from './flags.ts';
import { bytesText, durationText } from './go-text.ts';
import { messageJson, some } from './output/message.ts';
import { table } from './output/table.ts';

const cluster = switchFlag('cluster', 'Use all members of the cluster instead of --endpoints');

const statusColumns = [
  'ENDPOINT',
  'ID',
  'VERSION',
  'DB SIZE',
  'IS LEADER',
  'IS LEARNER',
  'RAFT TERM',
  'RAFT INDEX',
  'RAFT APPLIED INDEX',
  'ERRORS',
];

function statusRow(endpoint: string, status: StatusResponse): readonly string[] {
  const id = headerOf(status).memberId;
  return [
    endpoint,
    id.toString(16),
    status.version,
    bytesText(status.dbSize),
    String(status.leader === id),
    String(status.isLearner),
    String(status.raftTerm),
    String(status.raftIndex),
    String(status.raftAppliedIndex),
    status.errors.join(', '),
  ];
}

const status: Command = {
  name: 'endpoint status',
  usage: '',
  summary: 'Show the role, size and log position of each endpoint',
  about: `The simple format prints these columns: ${statusColumns.join(', ').toLowerCase()}.
The json and fields formats add the quota, the space in use and the storage version.`,
  examples: ['endpoint status --cluster -w table'],
  flags: [cluster],
  prints: 'rows',
  async run(context) {
    const { answers, failed } = await askEach(context, 'status', 'status', {}, { kind: 'read', withoutLeader: true });
    context.output.rows({
      simple: () => answers.map(({ endpoint, answer }) => `${statusRow(endpoint, answer).join(', ')}\n`),
      table: () =>
        table(
          statusColumns,
          answers.map(({ endpoint, answer }) => statusRow(endpoint, answer)),
        ),
      json: () =>
        answers.map(({ endpoint, answer }) => ({ Endpoint: endpoint, Status: messageJson('StatusResponse', answer) })),
      fields: (lines) => {
        for (const { endpoint, answer } of answers) {
          lines
            .header(answer.header)
            .quoted('Version', answer.version)
            .quoted('StorageVersion', answer.storageVersion)
            .plain('DBSize', answer.dbSize)
            .plain('DBSizeInUse', answer.dbSizeInUse)
            .plain('DBSizeQuota', answer.dbSizeQuota)
            .plain('Leader', answer.leader)
            .plain('IsLearner', answer.isLearner)
            .plain('RaftIndex', answer.raftIndex)
            .plain('RaftAppliedIndex', answer.raftAppliedIndex)
            .plain('Errors', `[${answer.errors.join(' ')}]`)
            .quoted('Endpoint', endpoint)
            .quoted('DowngradeTargetVersion', answer.downgradeInfo?.targetVersion ?? '')
            .plain('DowngradeEnabled', answer.downgradeInfo?.enabled ?? false)
            .gap();
        }
      },
    });
    if (failed) throw new Exit(exitCodes.error, '');
  },
};

const hashKv: Command = {
  name: 'endpoint hashkv',
  usage: '',
  summary: 'Print a hash of the key history, to compare members',
  flags: [cluster, valueFlag('rev', '0', 'Hash up to this revision; 0 for the latest', 'number')],
  prints: 'rows',
  async run(context) {
    const request = { revision: context.values.number('rev') };
    const { answers, failed } = await askEach(context, 'hashKV', 'hash', request, {
      kind: 'read',
      withoutLeader: true,
    });
    const rows = answers.map(({ endpoint, answer }) => [endpoint, String(answer.hash)]);
    context.output.rows({
      simple: () => rows.map((row) => `${row.join(', ')}\n`),
      table: () => table(['ENDPOINT', 'HASH'], rows),
      json: () =>
        answers.map(({ endpoint, answer }) => ({ Endpoint: endpoint, HashKV: messageJson('HashKVResponse', answer) })),
      fields: (lines) => {
        for (const { endpoint, answer } of answers)
          lines
            .header(answer.header)
            .quoted('Endpoint', endpoint)
            .plain('Hash', answer.hash)
            .plain('HashRevision', answer.hashRevision)
            .gap();
      },
    });
    if (failed) throw new Exit(exitCodes.error, '');
  },
};

interface Health {
  readonly endpoint: string;
  readonly healthy: boolean;
  /** Duration in Go's format. */
  readonly took: string;
  readonly error: string;
}

const health: Command = {
  name: 'endpoint health',
  usage: '',
  summary: 'Check that each endpoint serves linearizable reads and has no alarm',
  examples: ['endpoint health --cluster'],
  flags: [cluster],
  prints: 'rows',
  async run(context) {
    const { output, sink } = context;
    const list: Health[] = [];
    // In order of answer, as in etcdctl: unreachable ones come last.
    await Promise.all((await context.endpoints()).map(async (one) => list.push(await healthOf(context, one))));
    for (const { endpoint, error } of list)
      if (output.isSimple && error !== '') sink.err(`${endpoint} is unhealthy: failed to commit proposal: ${error}\n`);
    output.rows({
      simple: () =>
        list.flatMap(({ endpoint, healthy, took }) =>
          healthy ? [`${endpoint} is healthy: successfully committed proposal: took = ${took}\n`] : [],
        ),
      table: () =>
        table(
          ['ENDPOINT', 'HEALTH', 'TOOK', 'ERROR'],
          list.map(({ endpoint, healthy, took, error }) => [endpoint, String(healthy), took, error]),
        ),
      json: () =>
        list.map(({ endpoint, healthy, took, error }) => ({ endpoint, health: healthy, took, error: some(error) })),
      fields: (lines) => {
        for (const { endpoint, healthy, took, error } of list)
          lines.quoted('Endpoint', endpoint).plain('Health', healthy).plain('Took', took).plain('Error', error).gap();
      },
    });
    if (list.some((one) => !one.healthy)) throw new Exit(exitCodes.error, 'unhealthy cluster');
  },
};

/** As in etcdctl: healthy if a read of the key "health" gets any answer, even "permission denied", and there is no alarm. */
async function healthOf(context: Context, endpoint: string): Promise<Health> {
  const { core } = await context.clientOf([endpoint]);
  let began = performance.now();
  // Excludes the time to load the client and to connect, unless the endpoint cannot be reached.
  const onAttempt = (inDoubt: boolean): void => {
    if (!inDoubt) began = performance.now();
  };
  let error = '';
  try {
    await core.calls.call('range', { key: Buffer.from('health') }, { kind: 'read', onAttempt });
  } catch (failure) {
    if (!(failure instanceof LeaseError)) throw failure;
    if (failure.code !== 'permission_denied') error = errorText(failure);
  }
  const took = durationText(performance.now() - began);
  if (error === '') {
    const said = await core.calls.call('alarm', {}, { kind: 'read' }).catch(() => undefined);
    const names = said?.alarms.map(({ alarm }) => ['UNKNOWN', 'NOSPACE', 'CORRUPT'][alarm] ?? 'UNKNOWN');
    if (names === undefined) error = 'Unable to fetch the alarm list';
    else if (names.length > 0) error = `Active Alarm(s): ${names.map((name) => `${name} `).join('')}`;
  }
  return { endpoint, healthy: error === '', took, error };
}

interface Said<N extends CallName> {
  readonly endpoint: string;
  readonly answer: ResponseOf<N>;
}

/** Reports endpoints that do not answer on stderr, and leaves them out. */
async function askEach<N extends CallName>(
  context: Context,
  name: N,
  what: string,
  request: RequestOf<N>,
  plan: CallPlan,
): Promise<{ readonly answers: readonly Said<N>[]; readonly failed: boolean }> {
  void context.output;
  const said = await Promise.all(
    (await context.endpoints()).map(async (endpoint) => {
      try {
        const client = await context.clientOf([endpoint]);
        return { endpoint, answer: await client.core.calls.call(name, request, plan) };
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        return { endpoint, error };
      }
    }),
  );
  for (const one of said)
    if ('error' in one)
      context.sink.err(`Failed to get the ${what} of endpoint ${one.endpoint} (${errorText(one.error)})\n`);
  const answers = said.filter((one) => 'answer' in one) as readonly Said<N>[];
  return { answers, failed: answers.length < said.length };
}

/** All commands about endpoints. */
export const endpointCommands: readonly Command[] = [status, health, hashKv];
