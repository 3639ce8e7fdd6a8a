/** `leasectl alarm …`, `defrag`, `move-leader` and `downgrade …`, with the output and exit codes of etcdctl. */

import { LeaseError } from '../../../client/errors.ts';
import { getHeader, type ResponseOf } from '../../../client/wire/codec.ts';
import { AlarmAction, AlarmType, DowngradeAction } from '../../../proto/generated/enums.ts';
import { type Command, type Context, localRead, requireNoArguments, requireOneArgument } from '../context.ts';
import { badArgs, formatError, generalError } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { resolveMemberId } from '../member-argument.ts';
import { formatDuration } from '../output/go-format.ts';
import { clusterFlag } from './endpoint.ts';

/** Names of etcd's alarm types, by number. */
const alarmNames: readonly string[] = Object.keys(AlarmType);

function showAlarms({ output }: Context, message: ResponseOf<'alarm'>): void {
  const alarmName = (alarm: number): string => alarmNames[alarm] ?? String(alarm);
  output.show({
    type: 'AlarmResponse',
    message,
    simple: () =>
      message.alarms.map(({ memberID, alarm }) => {
        const member = memberID === 0n ? '' : `memberID:${memberID} `;
        return `${member}${alarm === AlarmType.NONE ? '' : `alarm:${alarmName(alarm)} `}\n`;
      }),
    fields: (lines) => {
      for (const { memberID, alarm } of message.alarms) {
        lines.id('MemberID', memberID).plain('AlarmType', alarmName(alarm)).blankLine();
      }
    },
  });
}

const alarmList: Command = {
  name: 'alarm list',
  summary: 'List alarms: NOSPACE, CORRUPT',
  async run(context) {
    requireNoArguments(context, 'alarm list command accepts no arguments');
    showAlarms(context, await context.call('alarm', { action: AlarmAction.GET }, 'read'));
  },
};

const alarmDisarm: Command = {
  name: 'alarm disarm',
  summary: 'Clear all alarms and print them',
  async run(context) {
    requireNoArguments(context, 'alarm disarm command accepts no arguments');
    const { alarms } = await context.call('alarm', { action: AlarmAction.GET }, 'read');
    const disarmed: ResponseOf<'alarm'>['alarms'][number][] = [];
    for (const { memberID, alarm } of alarms) {
      const response = await context.call('alarm', { action: AlarmAction.DEACTIVATE, memberID, alarm }, 'once');
      disarmed.push(...response.alarms);
    }
    showAlarms(context, { header: null, alarms: disarmed });
  },
};

const defrag: Command = {
  name: 'defrag',
  summary: 'Release the disk space of compacted history, one member at a time',
  examples: ['defrag --cluster --command-timeout=1m'],
  flags: [clusterFlag, valueFlag('data-dir', '', "Not supported; use `etcdutl defrag` for etcd's files")],
  prints: 'anything',
  async run(context) {
    if (context.values.text('data-dir') !== '') {
      throw badArgs(
        "--data-dir is not supported: leasehold needs no offline defragmentation; use `etcdutl defrag` for etcd's files",
      );
    }
    let failed = false;
    for (const endpoint of await context.endpoints()) {
      const { clientContext } = await context.clientFor([endpoint]);
      const startMs = performance.now();
      const took = (): string => formatDuration(performance.now() - startMs);
      try {
        await clientContext.calls.call('defragment', {}, { kind: 'once', withoutLeader: true });
        context.sink.out(`Finished defragmenting etcd member[${endpoint}]. took ${took()}\n`);
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        failed = true;
        const text = formatError(error);
        context.sink.err(`Failed to defragment etcd member[${endpoint}]. took ${took()}. (${text})\n`);
      }
    }
    if (failed) throw generalError();
  },
};

const moveLeader: Command = {
  name: 'move-leader',
  usage: '<member>',
  summary: 'Transfer leadership to the member with this name or hexadecimal ID',
  about: '--endpoints must include the current leader.',
  async run(context) {
    const text = requireOneArgument(context, 'move-leader command needs 1 argument');
    const target = await resolveMemberId(context, text, (reason) => reason);
    const endpoints = await context.endpoints();
    for (const endpoint of endpoints) {
      const { calls } = (await context.clientFor([endpoint])).clientContext;
      const status = await calls.call('status', {}, localRead);
      if (getHeader(status).memberId !== status.leader) continue;
      const message = await calls.call('moveLeader', { targetID: target }, { kind: 'once' });
      const [from, to] = [status.leader.toString(16), target.toString(16)];
      context.output.confirm(message, `Leadership transferred from ${from} to ${to}`);
      return;
    }
    throw badArgs(`no leader endpoint given at [${endpoints.join(' ')}]`);
  },
};

/** etcd's DowngradeAction by verb. */
const downgrades = [
  {
    verb: 'validate',
    action: DowngradeAction.VALIDATE,
    summary: 'Check whether the cluster can be downgraded to a version',
  },
  {
    verb: 'enable',
    action: DowngradeAction.ENABLE,
    summary: 'Start a downgrade of etcd; leasehold needs no preparation',
  },
  { verb: 'cancel', action: DowngradeAction.CANCEL, summary: 'Cancel a downgrade' },
] as const;

const downgradeCommands = downgrades.map(
  ({ verb, action, summary }): Command => ({
    name: `downgrade ${verb}`,
    usage: verb === 'cancel' ? '' : '<version>',
    summary,
    async run(context) {
      const [version = '', ...extraArgs] = context.args;
      if (verb !== 'cancel' && version === '') throw badArgs('TARGET_VERSION not provided');
      if (extraArgs.length > 0) throw badArgs('too many arguments');
      const message = await context.call('downgrade', { action, version }, 'once');
      const simple = (): readonly string[] => [`Downgrade ${verb} success, cluster version ${message.version}\n`];
      context.output.show({ type: 'DowngradeResponse', message, simple });
    },
  }),
);

export const maintenanceCommands: readonly Command[] = [
  alarmList,
  alarmDisarm,
  defrag,
  moveLeader,
  ...downgradeCommands,
];
