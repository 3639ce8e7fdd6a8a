/** `leasectl endpoint …`: the state of each endpoint. It queries all in parallel. */
import { LeaseError } from '../../../client/errors.ts';
import { wireKey } from '../../../client/values.ts';
import type { CallName } from '../../../client/wire/calls.ts';
import { getHeader, type RequestOf, type ResponseOf } from '../../../client/wire/codec.ts';
import { AlarmType } from '../../../proto/generated/enums.ts';
import type { StatusResponse } from '../../../proto/generated/messages.ts';
import type { Command, Context } from '../context.ts';
import { formatError, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { formatBytes, formatDuration } from '../output/go-format.ts';
import { messageJson, omitEmpty } from '../output/message.ts';
import { tableView } from '../output/output.ts';
import { formatTable } from '../output/table.ts';

export const clusterFlag = switchFlag('cluster', 'Use all members of the cluster instead of --endpoints');

const alarmNames: Readonly<Record<number, string>> = { [AlarmType.NOSPACE]: 'NOSPACE', [AlarmType.CORRUPT]: 'CORRUPT' };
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
  const id = getHeader(status).memberId;
  return [
    endpoint,
    id.toString(16),
    status.version,
    formatBytes(status.dbSize),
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
  summary: 'Show the role, size and log position of each endpoint',
  about: `The simple format prints these columns: ${statusColumns.join(', ').toLowerCase()}.
The json and fields formats add the quota, the space in use and the storage version.`,
  examples: ['endpoint status --cluster -w table'],
  flags: [clusterFlag],
  prints: 'rows',
  async run(context) {
    const { responses, failed } = await callEachEndpoint(context, 'status', 'status', {});
    const rows = responses.map(({ endpoint, response }) => statusRow(endpoint, response));
    context.output.rows({
      ...tableView(statusColumns, rows),
      json: () =>
        responses.map(({ endpoint, response }) => ({
          Endpoint: endpoint,
          Status: messageJson('StatusResponse', response),
        })),
      fields: (lines) => {
        for (const { endpoint, response } of responses) {
          lines
            .header(response.header)
            .quoted('Version', response.version)
            .quoted('StorageVersion', response.storageVersion)
            .plain('DBSize', response.dbSize)
            .plain('DBSizeInUse', response.dbSizeInUse)
            .plain('DBSizeQuota', response.dbSizeQuota)
            .plain('Leader', response.leader)
            .plain('IsLearner', response.isLearner)
            .plain('RaftIndex', response.raftIndex)
            .plain('RaftAppliedIndex', response.raftAppliedIndex)
            .plain('Errors', `[${response.errors.join(' ')}]`)
            .quoted('Endpoint', endpoint)
            .quoted('DowngradeTargetVersion', response.downgradeInfo?.targetVersion ?? '')
            .plain('DowngradeEnabled', response.downgradeInfo?.enabled ?? false)
            .blankLine();
        }
      },
    });
    if (failed) throw generalError();
  },
};

const hashKv: Command = {
  name: 'endpoint hashkv',
  summary: 'Print a hash of the key history, to compare members',
  flags: [clusterFlag, valueFlag('rev', '0', 'Hash up to this revision; 0 for the latest', 'number')],
  prints: 'rows',
  async run(context) {
    const request = { revision: context.values.number('rev') };
    const { responses, failed } = await callEachEndpoint(context, 'hashKV', 'hash', request);
    const rows = responses.map(({ endpoint, response }) => [endpoint, String(response.hash)]);
    context.output.rows({
      ...tableView(['ENDPOINT', 'HASH'], rows),
      json: () =>
        responses.map(({ endpoint, response }) => ({
          Endpoint: endpoint,
          HashKV: messageJson('HashKVResponse', response),
        })),
      fields: (lines) => {
        for (const { endpoint, response } of responses) {
          lines
            .header(response.header)
            .quoted('Endpoint', endpoint)
            .plain('Hash', response.hash)
            .plain('HashRevision', response.hashRevision)
            .blankLine();
        }
      },
    });
    if (failed) throw generalError();
  },
};

/** The field names are those of etcdctl's JSON output. */
interface Health {
  readonly endpoint: string;
  readonly health: boolean;
  /** Duration in Go's format. */
  readonly took: string;
  readonly error: string;
}

const healthCheck: Command = {
  name: 'endpoint health',
  summary: 'Check that each endpoint serves linearizable reads and has no alarm',
  examples: ['endpoint health --cluster'],
  flags: [clusterFlag],
  prints: 'rows',
  async run(context) {
    const { output, sink } = context;
    const results: Health[] = [];
    // Results are in order of arrival, as in etcdctl, so unreachable endpoints come last.
    await Promise.all((await context.endpoints()).map(async (one) => results.push(await checkHealth(context, one))));
    // The texts are etcdctl's, which speak of a proposal although the check is a read.
    for (const { endpoint, error } of results) {
      if (output.isSimple && error !== '') sink.err(`${endpoint} is unhealthy: failed to commit proposal: ${error}\n`);
    }
    output.rows({
      simple: () =>
        results.flatMap(({ endpoint, health, took }) =>
          health ? [`${endpoint} is healthy: successfully committed proposal: took = ${took}\n`] : [],
        ),
      table: () =>
        formatTable(
          ['ENDPOINT', 'HEALTH', 'TOOK', 'ERROR'],
          results.map(({ endpoint, health, took, error }) => [endpoint, String(health), took, error]),
        ),
      json: () => results.map((result) => ({ ...result, error: omitEmpty(result.error) })),
      fields: (lines) => {
        for (const { endpoint, health, took, error } of results) {
          lines
            .quoted('Endpoint', endpoint)
            .plain('Health', health)
            .plain('Took', took)
            .plain('Error', error)
            .blankLine();
        }
      },
    });
    if (results.some((one) => !one.health)) throw generalError('unhealthy cluster');
  },
};

/**
 * As in etcdctl, an endpoint is healthy if it has no alarm, and reading the key "health" succeeds or is denied for lack
 * of permission.
 */
async function checkHealth(context: Context, endpoint: string): Promise<Health> {
  const { clientContext } = await context.clientFor([endpoint]);
  let startMs = performance.now();
  // Restart the clock when the request is sent, so that `took` excludes connecting. An unreachable endpoint reports the
  // whole wait. `inDoubt` means that an earlier attempt may have reached the member, so that its time still counts.
  const onAttempt = (inDoubt: boolean): void => {
    if (!inDoubt) startMs = performance.now();
  };
  let error = '';
  try {
    await clientContext.calls.call(
      'range',
      { key: wireKey('health', clientContext.namespace) },
      { kind: 'read', onAttempt },
    );
  } catch (failure) {
    if (!(failure instanceof LeaseError)) throw failure;
    if (failure.code !== 'permission_denied') error = formatError(failure);
  }
  const took = formatDuration(performance.now() - startMs);
  if (error === '') {
    const alarmList = await clientContext.calls.call('alarm', {}, { kind: 'read' }).catch((failure: LeaseError) => {
      if (failure.code === 'permission_denied') error = `unknown, because the user is refused: ${failure.message}`;
      return undefined;
    });
    const names = alarmList?.alarms.map(({ alarm }) => alarmNames[alarm] ?? 'UNKNOWN');
    if (names === undefined) error ||= 'Unable to fetch the alarm list';
    else if (names.length > 0) error = `Active Alarm(s): ${names.map((name) => `${name} `).join('')}`;
  }
  return { endpoint, health: error === '', took, error };
}

interface EndpointResponse<N extends CallName> {
  readonly endpoint: string;
  readonly response: ResponseOf<N>;
}

/** Sends the request to every endpoint. Failures are printed on stderr and omitted from the result. */
async function callEachEndpoint<N extends CallName>(
  context: Context,
  name: N,
  subject: string,
  request: RequestOf<N>,
): Promise<{ readonly responses: readonly EndpointResponse<N>[]; readonly failed: boolean }> {
  // The first access to `output` throws for an unsupported format, which should happen before any request.
  void context.output;
  const results = await Promise.all(
    (await context.endpoints()).map(async (endpoint): Promise<EndpointResponse<N> | string> => {
      try {
        return { endpoint, response: await context.readFrom(endpoint, name, request) };
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        return `Failed to get the ${subject} of endpoint ${endpoint} (${formatError(error)})\n`;
      }
    }),
  );
  const failures = results.filter((result) => typeof result === 'string');
  for (const failure of failures) context.sink.err(failure);
  return { responses: results.filter((result) => typeof result !== 'string'), failed: failures.length > 0 };
}

export const endpointCommands: readonly Command[] = [status, healthCheck, hashKv];
