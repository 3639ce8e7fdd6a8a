/** `leasectl member …`: lists and changes the members of the cluster. */

import { shell } from '../../../base/shell.ts';
import { LeaseError } from '../../../client/errors.ts';
import { getHeader } from '../../../client/wire/codec.ts';
import { isPeerUrl } from '../../../core/raft/confchange/changer.ts';
import type { Member, MemberListResponse } from '../../../proto/generated/messages.ts';
import { memberNameKey } from '../../../proto/member-name.ts';
import { type Command, type Context, localRead, requireOneArgument } from '../context.ts';
import { badArgs, formatError, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { consistencyFlag, isSerializable } from '../kv-requests.ts';
import { findMember, resolveMemberId } from '../member-argument.ts';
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
    const hints = extraArgs.filter((word) => /^http/i.test(word)).map((url) => `, did you mean --peer-urls=${url}`);
    if (extraArgs.length > 0) throw badArgs(`too many arguments${hints.join('')}`);
    const peerUrls = parsePeerUrls(context);
    const { members } = await context.call('memberList', {}, 'read');
    if (members.some((member) => member.name === name && member.peerURLs.join() !== peerUrls.join())) {
      throw generalError(
        `${name} is a member already; choose another name, or run "${shell`leasectl member replace ${name}`}"`,
      );
    }
    await addMember(context, name, peerUrls, context.values.isOn('learner'));
  },
};

async function addMember(
  context: Context,
  name: string,
  peerURLs: readonly string[],
  isLearner: boolean,
): Promise<void> {
  // etcd's request has no field for the name, so it is sent as metadata.
  const metadata = { [memberNameKey]: encodeURIComponent(name) };
  const message = await context.call('memberAdd', { peerURLs, isLearner }, { kind: 'once', metadata });
  const added = message.member;
  const initialCluster = message.members.flatMap((member) =>
    member.peerURLs.map((url) => `${member.ID === added?.ID ? name : member.name}=${url}`),
  );
  const learnerText = added?.isLearner === true ? ' as learner ' : ' ';
  const instructions =
    context.values.text('cluster-file') === ''
      ? [
          `ETCD_NAME=${JSON.stringify(name)}\nETCD_INITIAL_CLUSTER=${JSON.stringify(initialCluster.join(','))}\n`,
          `ETCD_INITIAL_ADVERTISE_PEER_URLS=${JSON.stringify(peerURLs.join(','))}\nETCD_INITIAL_CLUSTER_STATE="existing"\n`,
        ]
      : [
          `Start it with ${shell`--name=${name}`} and a cluster file that gives it the peer URL ${peerURLs.join(',')}.\n`,
        ];
  context.output.show({
    type: 'MemberAddResponse',
    message,
    json: (hex) => messageJson('MemberAddResponse', message, hex),
    simple: () => [
      `Member ${padId(added?.ID ?? 0n)} added${learnerText}to cluster ${padId(getHeader(message).clusterId)}\n\n`,
      ...instructions,
    ],
  });
}

const replace: Command = {
  name: 'member replace',
  usage: '<member>',
  summary: 'Replace a member that has lost its data by a new one with the same name',
  about:
    'Removes the member, adds a new one, and prints the environment variables for starting it with an empty data ' +
    'directory. A member that responds is not replaced.',
  examples: ['member replace n3', 'member replace n3 --peer-urls=http://10.0.0.4:2380'],
  flags: [valueFlag('peer-urls', '', "Comma-separated peer URLs of the new member (default: the old member's)")],
  async run(context) {
    const text = requireOneArgument(context, 'member name or ID is not provided');
    const { members } = await context.call('memberList', { linearizable: true }, 'read');
    const old = findMember(members, text);
    if (old === undefined) {
      throw badArgs(
        `no member has the name or ID ${JSON.stringify(text)}; see member list, where an added member has no name until it starts`,
      );
    }
    if (old.name === '') throw badArgs('this member has never started; start it, or use member remove and member add');
    const peerURLs = context.values.text('peer-urls') === '' ? old.peerURLs : parsePeerUrls(context);
    checkNewUrls(
      peerURLs,
      members.filter((member) => member !== old),
    );
    // `look` returns each member's status report. A member has one only if it has just responded to its peers.
    const { members: looks } = await context.call('look', {}, 'read');
    if (looks.some(({ id, report }) => id === old.ID && report)) {
      throw generalError(`the member ${old.name} is running; stop it and wait a few seconds, or use member remove`);
    }
    await context.call('memberRemove', { ID: old.ID }, 'once');
    await addMember(context, old.name, peerURLs, old.isLearner).catch((error: unknown) => {
      if (!(error instanceof LeaseError)) throw error;
      const command = shell`member add ${old.name} --peer-urls=${peerURLs.join()}`;
      const remedy = `unless member list shows a new member, run ${command}${old.isLearner ? ' --learner' : ''}`;
      throw generalError(`the old member is removed, but adding the new one failed (${formatError(error)}); ${remedy}`);
    });
  },
};

/**
 * The leader checks the new member's URLs too, but only after the old member has been removed. So they are checked
 * first.
 */
function checkNewUrls(urls: readonly string[], others: readonly Member[]): void {
  for (const [index, url] of urls.entries()) {
    if (!isPeerUrl(url)) {
      throw badArgs(`--peer-urls: ${JSON.stringify(url)} is not a URL such as https://10.0.0.4:2380`);
    }
    if (urls.indexOf(url) < index) throw badArgs(`--peer-urls: ${url} is given twice`);
    const owner = others.find(({ peerURLs }) => peerURLs.includes(url));
    if (owner !== undefined) {
      throw badArgs(`--peer-urls: ${url} belongs to the member ${owner.name || owner.ID.toString(16)}`);
    }
  }
}

function parsePeerUrls({ values }: Context): readonly string[] {
  const text = values.text('peer-urls');
  if (text === '') throw badArgs('member peer urls not provided');
  return text.split(',');
}

/** Like Go's `%16x`. */
function padId(id: bigint): string {
  return id.toString(16).padStart(16);
}

function parseMemberId(context: Context): Promise<bigint> {
  const text = requireOneArgument(context, 'member ID is not provided');
  return resolveMemberId(context, text, (reason) => `bad member ID arg (${reason}), expecting ID in Hex`);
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
  usage: '<member>',
  summary: 'Remove a member, given by name or ID',
  async run(context) {
    const ID = await parseMemberId(context);
    printChange(context, await context.call('memberRemove', { ID }, 'once'), ID, 'removed from');
  },
};

const update: Command = {
  name: 'member update',
  usage: '<member> --peer-urls=<urls>',
  summary: 'Change the peer URLs of a member, given by name or ID',
  flags: [valueFlag('peer-urls', '', 'Comma-separated peer URLs of the member')],
  async run(context) {
    const request = { ID: await parseMemberId(context), peerURLs: parsePeerUrls(context) };
    printChange(context, await context.call('memberUpdate', request, 'once'), request.ID, 'updated in');
  },
};

const promote: Command = {
  name: 'member promote',
  usage: '<member>',
  summary: 'Promote a learner, given by name or ID, to a voting member',
  async run(context) {
    const ID = await parseMemberId(context);
    printChange(context, await context.call('memberPromote', { ID }, 'once'), ID, 'promoted in');
  },
};

export const memberCommands: readonly Command[] = [list, add, replace, remove, update, promote];
