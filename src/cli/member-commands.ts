/** `leasectl member …`: lists and changes the members of the cluster. */
import { LeaseError } from '../client/errors.ts';
import type { ResponseOf } from '../client/wire/codec.ts';
import { headerOf } from '../client/wire/codec.ts';
import type { Member, MemberListResponse } from '../client/wire/messages.ts';
import type { MessageName } from '../client/wire/schema.ts';
import { type Command, type Context, onlyArgument } from './context.ts';
import { errorText } from './errors.ts';
import { badArgs } from './exit.ts';
import { switchFlag, valueFlag } from './flags.ts';
import { type JsonValue, parseUint64 } from './go-text.ts';
import { isSerializable } from './key-requests.ts';
import { messageJson } from './output/message.ts';
import { table } from './output/table.ts';

const columns = ['ID', 'STATUS', 'NAME', 'PEER ADDRS', 'CLIENT ADDRS', 'IS LEARNER'];

/** A member without a name has not started yet. */
function rowOf({ ID, name, peerURLs, clientURLs, isLearner }: Member): readonly string[] {
  const state = name === '' ? 'unstarted' : 'started';
  return [ID.toString(16), state, name, peerURLs.join(','), clientURLs.join(','), String(isLearner)];
}

const list: Command = {
  name: 'member list',
  usage: '',
  summary: 'List the members of the cluster',
  about: `The simple format prints these columns: ${columns.join(', ').toLowerCase()}.`,
  examples: ['member list -w table'],
  flags: [
    {
      ...valueFlag('consistency', 'l', 'l for linearizable, or s for serializable (local, possibly stale)'),
      choices: ['l', 's'],
    },
  ],
  prints: 'anything',
  async run(context) {
    const message = await members(context, isSerializable(context.values));
    const rows = message.members.map(rowOf);
    context.output.show({
      type: 'MemberListResponse',
      message,
      simple: () => rows.map((row) => `${row.join(', ')}\n`),
      table: () => table(columns, rows),
      json: jsonOf('MemberListResponse', message),
      fields: (lines) => {
        lines.header(message.header);
        for (const { ID, name, peerURLs, clientURLs, isLearner } of message.members) {
          lines.id('ID', ID).quoted('Name', name);
          for (const url of peerURLs) lines.quoted('PeerURL', url);
          for (const url of clientURLs) lines.quoted('ClientURL', url);
          lines.plain('IsLearner', isLearner).gap();
        }
      },
    });
  },
};

/** Without a leader, falls back to one member's own list, as that is when operators need it. */
async function members(context: Context, serializable: boolean): Promise<MemberListResponse> {
  const known = (): Promise<MemberListResponse> =>
    context.call('memberList', {}, { kind: 'read', withoutLeader: true });
  if (serializable) return await known();
  try {
    const timeout = context.values.ms('command-timeout') / 2;
    return await context.call('memberList', { linearizable: true }, 'read', { timeout });
  } catch (error) {
    if (!(error instanceof LeaseError) || !error.retryable) throw error;
    const answer = await known();
    context.sink.err(`No leader answered (${errorText(error)}); this is what one member knows.\n`);
    return answer;
  }
}

function jsonOf<N extends MessageName>(type: N, message: Parameters<typeof messageJson<N>>[1]) {
  return (hex: boolean): JsonValue => messageJson(type, message, hex);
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
    const [name, ...more] = context.args;
    if (name === undefined) throw badArgs('member name not provided');
    const urls = more.filter((word) => /^http/i.test(word)).map((url) => `, did you mean --peer-urls=${url}`);
    if (more.length > 0) throw badArgs(`too many arguments${urls.join('')}`);
    const peerURLs = peerUrlsOf(context);
    const isLearner = context.values.isOn('learner');
    const message = await context.call('memberAdd', { peerURLs, isLearner }, 'once');
    const added = message.member;
    const all = message.members.flatMap((one) =>
      one.peerURLs.map((url) => `${one.ID === added?.ID ? name : one.name}=${url}`),
    );
    const as = added?.isLearner === true ? ' as learner ' : ' ';
    context.output.show({
      type: 'MemberAddResponse',
      message,
      json: jsonOf('MemberAddResponse', message),
      simple: () => [
        `Member ${padded(added?.ID ?? 0n)} added${as}to cluster ${padded(headerOf(message).clusterId)}\n\n`,
        `ETCD_NAME=${JSON.stringify(name)}\nETCD_INITIAL_CLUSTER=${JSON.stringify(all.join(','))}\n`,
        `ETCD_INITIAL_ADVERTISE_PEER_URLS=${JSON.stringify(peerURLs.join(','))}\nETCD_INITIAL_CLUSTER_STATE="existing"\n`,
      ],
    });
  },
};

function peerUrlsOf({ values }: Context): readonly string[] {
  const text = values.text('peer-urls');
  if (text === '') throw badArgs('member peer urls not provided');
  return text.split(',');
}

/** Like Go's `%16x`. */
function padded(id: bigint): string {
  return id.toString(16).padStart(16);
}

function idOf(context: Context): bigint {
  const id = parseUint64(onlyArgument(context, 'member ID is not provided'), 16);
  if (!id.ok) throw badArgs(`bad member ID arg (${id.why}), expecting ID in Hex`);
  return id.value;
}

type Change = 'memberRemove' | 'memberUpdate' | 'memberPromote';

function changed<N extends Change>(context: Context, type: MessageName, message: ResponseOf<N>, text: string): void {
  context.output.show({
    type,
    message: message as never,
    json: jsonOf(type, message as never),
    simple: () => [`Member ${text} cluster ${padded(headerOf(message).clusterId)}\n`],
  });
}

const remove: Command = {
  name: 'member remove',
  usage: '<memberID>',
  summary: 'Remove a member',
  flags: [],
  async run(context) {
    const ID = idOf(context);
    changed(
      context,
      'MemberRemoveResponse',
      await context.call('memberRemove', { ID }, 'once'),
      `${padded(ID)} removed from`,
    );
  },
};

const update: Command = {
  name: 'member update',
  usage: '<memberID> --peer-urls=<urls>',
  summary: 'Change the peer URLs of a member',
  flags: [valueFlag('peer-urls', '', 'Comma-separated peer URLs of the member')],
  async run(context) {
    const request = { ID: idOf(context), peerURLs: peerUrlsOf(context) };
    const message = await context.call('memberUpdate', request, 'once');
    changed(context, 'MemberUpdateResponse', message, `${padded(request.ID)} updated in`);
  },
};

const promote: Command = {
  name: 'member promote',
  usage: '<memberID>',
  summary: 'Promote a learner to a voting member',
  flags: [],
  async run(context) {
    const ID = idOf(context);
    const message = await context.call('memberPromote', { ID }, 'once');
    changed(context, 'MemberPromoteResponse', message, `${padded(ID)} promoted in`);
  },
};

/** All commands about members. */
export const memberCommands: readonly Command[] = [list, add, remove, update, promote];
