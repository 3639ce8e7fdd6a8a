/** `leasectl member …`: lists and changes the members of the cluster. */
import { LeaseError } from '../../client/errors.ts';
import { getHeader } from '../../client/wire/codec.ts';
import type { Member, MemberListResponse } from '../../schema/generated/messages.ts';
import { type Command, type Context, localRead, requireOneArgument } from '../context.ts';
import { badArgs, formatError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { consistencyFlag, isSerializable } from '../kv-requests.ts';
import { parseInt64 } from '../output/go-format.ts';
import { messageJson } from '../output/message.ts';
import { tableView } from '../output/output.ts';

const columns = ['ID', 'STATUS', 'NAME', 'PEER ADDRS', 'CLIENT ADDRS', 'IS LEARNER'];

/** A member without a name has not started yet. */
function memberRow({ ID, name, peerURLs, clientURLs, isLearner }: Member): readonly string[] {
  const state = name === '' ? 'unstarted' : 'started';
  return [ID.toString(16), state, name, peerURLs.join(','), clientURLs.join(','), String(isLearner)];
}

const list: Command = {
  name: 'member list',
  summary: 'List the members of the cluster',
  about: `The simple format prints these columns: ${columns.join(', ').toLowerCase()}.`,
  examples: ['member list -w table'],
  flags: [consistencyFlag],
  prints: 'anything',
  async run(context) {
    const message = await fetchMembers(context, isSerializable(context.values));
    context.output.show({
      type: 'MemberListResponse',
      message,
      ...tableView(columns, message.members.map(memberRow)),
      json: (hex) => messageJson('MemberListResponse', message, hex),
      fields: (lines) => {
        for (const { ID, name, peerURLs, clientURLs, isLearner } of message.members) {
          lines.id('ID', ID).quoted('Name', name);
          for (const url of peerURLs) lines.quoted('PeerURL', url);
          for (const url of clientURLs) lines.quoted('ClientURL', url);
          lines.plain('IsLearner', isLearner).blankLine();
        }
      },
    });
  },
};

/** Without a leader, falls back to one member's local list, because operators need the list most during an outage. */
async function fetchMembers(context: Context, serializable: boolean): Promise<MemberListResponse> {
  const fetchLocal = (): Promise<MemberListResponse> => context.call('memberList', {}, localRead);
  if (serializable) return await fetchLocal();
  try {
    const timeout = context.values.ms('command-timeout') / 2;
    return await context.call('memberList', { linearizable: true }, 'read', { timeout });
  } catch (error) {
    if (!(error instanceof LeaseError) || !error.retryable) throw error;
    const response = await fetchLocal();
    context.sink.err(`No leader responded (${formatError(error)}); showing one member's local list.\n`);
    return response;
  }
}

const add: Command = {
  name: 'member add',
  usage: '<name> --peer-urls=<urls>',
  summary: 'Add a member',
  about: 'Prints the environment variables for starting the new member.',
  examples: ['member add n4 --peer-urls=http://10.0.0.4:2380 --learner'],
  flags: [
    valueFlag('peer-urls', '', 'Comma-separated peer URLs of the member'),
    switchFlag('learner', 'Add a learner, which does not vote until it is promoted'),
  ],
  async run(context) {
    const [name, ...extraArgs] = context.args;
    if (name === undefined) throw badArgs('member name not provided');
    const urls = extraArgs.filter((word) => /^http/i.test(word)).map((url) => `, did you mean --peer-urls=${url}`);
    if (extraArgs.length > 0) throw badArgs(`too many arguments${urls.join('')}`);
    const peerURLs = parsePeerUrls(context);
    const isLearner = context.values.isOn('learner');
    const message = await context.call('memberAdd', { peerURLs, isLearner }, 'once');
    const added = message.member;
    const initialCluster = message.members.flatMap((member) =>
      member.peerURLs.map((url) => `${member.ID === added?.ID ? name : member.name}=${url}`),
    );
    const learnerText = added?.isLearner === true ? ' as learner ' : ' ';
    context.output.show({
      type: 'MemberAddResponse',
      message,
      json: (hex) => messageJson('MemberAddResponse', message, hex),
      simple: () => [
        `Member ${padId(added?.ID ?? 0n)} added${learnerText}to cluster ${padId(getHeader(message).clusterId)}\n\n`,
        `ETCD_NAME=${JSON.stringify(name)}\nETCD_INITIAL_CLUSTER=${JSON.stringify(initialCluster.join(','))}\n`,
        `ETCD_INITIAL_ADVERTISE_PEER_URLS=${JSON.stringify(peerURLs.join(','))}\nETCD_INITIAL_CLUSTER_STATE="existing"\n`,
      ],
    });
  },
};

function parsePeerUrls({ values }: Context): readonly string[] {
  const text = values.text('peer-urls');
  if (text === '') throw badArgs('member peer urls not provided');
  return text.split(',');
}

/** Like Go's `%16x`. */
function padId(id: bigint): string {
  return id.toString(16).padStart(16);
}

function parseMemberId(context: Context): bigint {
  const id = parseInt64(requireOneArgument(context, 'member ID is not provided'), 16, 'Uint');
  if (!id.ok) throw badArgs(`bad member ID arg (${id.error}), expecting ID in Hex`);
  return id.value;
}

/** The responses to a removal, an update and a promotion have the same fields as a member list. */
function printChange({ output }: Context, message: MemberListResponse, id: bigint, change: string): void {
  output.show({
    type: 'MemberListResponse',
    message,
    json: (hex) => messageJson('MemberListResponse', message, hex),
    simple: () => [`Member ${padId(id)} ${change} cluster ${padId(getHeader(message).clusterId)}\n`],
  });
}

const remove: Command = {
  name: 'member remove',
  usage: '<memberID>',
  summary: 'Remove a member',
  async run(context) {
    const ID = parseMemberId(context);
    printChange(context, await context.call('memberRemove', { ID }, 'once'), ID, 'removed from');
  },
};

const update: Command = {
  name: 'member update',
  usage: '<memberID> --peer-urls=<urls>',
  summary: 'Change the peer URLs of a member',
  flags: [valueFlag('peer-urls', '', 'Comma-separated peer URLs of the member')],
  async run(context) {
    const request = { ID: parseMemberId(context), peerURLs: parsePeerUrls(context) };
    printChange(context, await context.call('memberUpdate', request, 'once'), request.ID, 'updated in');
  },
};

const promote: Command = {
  name: 'member promote',
  usage: '<memberID>',
  summary: 'Promote a learner to a voting member',
  async run(context) {
    const ID = parseMemberId(context);
    printChange(context, await context.call('memberPromote', { ID }, 'once'), ID, 'promoted in');
  },
};

export const memberCommands: readonly Command[] = [list, add, remove, update, promote];
