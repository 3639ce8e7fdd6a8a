/** `leasectl why`: asks all members why a lease ended or a lock was lost, or who keeps it. */
import { LeaseError } from '../client/errors.ts';
import { allMembers, type MemberAsked } from './all-members.ts';
import { type Command, type Context, onlyArgument } from './context.ts';
import { errorText } from './errors.ts';
import { Exit, exitCodes } from './exit.ts';
import { hex16, type JsonValue } from './go-text.ts';
import { messageJson } from './output/message.ts';
import { table } from './output/table.ts';
import { type Account, accountOf, type Witness } from './why/account.ts';
import { pastOf } from './why/past.ts';
import { because, type Clock } from './why/sentence.ts';
import { clockText, holderRows, type Row, storyOf } from './why/story.ts';

/** Former holders that are shown. */
const pastMax = 3;

/** A lease, and what is told of it. */
interface Told {
  readonly lease: bigint;
  readonly witnesses: readonly Witness[];
  readonly account: Account;
  readonly so: string;
  readonly rows: readonly Row[];
}

const why: Command = {
  name: 'why',
  usage: '<leaseID or key>',
  summary: 'Say why a lease ended or a lock was lost, or who keeps it',
  about: `Asks every member, as each remembers what it saw: ends of leases, the last renewal and whose it was, changes of leader,
freezes. They remember it until they are started again. Of a key or a lock it names the last holders, back to the last compaction.`,
  examples: ['why lock/invoice', 'why 694d81417acd4c0a  # as lease list prints it'],
  flags: [],
  prints: 'rows',
  typedWhole: true,
  async run(context) {
    const name = onlyArgument(context, 'why needs a lease ID or a key as argument');
    const all = await allMembers(context);
    const clock = clockAt(Date.now());
    const lease = isLease.test(name) ? await tell(context, all, BigInt(`0x${name}`), clock) : undefined;
    if (lease !== undefined && (lease.account.life ?? lease.account.end) !== undefined) {
      show(context, lease.rows, { ...jsonOf(lease) });
      return;
    }
    const { past, pastCount, present, waiting } = await pastOf(context, name, pastMax);
    const holders = await Promise.all(
      [...past, ...present].map(async (holding) => ({
        holding,
        told: holding.lease === 0n ? undefined : await tell(context, all, holding.lease, clock),
      })),
    );
    if (holders.length === 0) {
      // A member that does not tell may know the lease.
      const unsure = lease !== undefined && lease.account.missing.length > 0 ? lease.rows : [];
      const none = `no ${unsure.length > 0 ? '' : 'such lease, and no '}key of that name since the last compaction`;
      show(context, [...unsure, [name, none]], { key: name });
      throw new Exit(exitCodes.error, '');
    }
    const rows = holders.flatMap(({ holding, told }) => holderRows(holding, told?.account, told?.rows));
    if (pastCount > past.length) rows.unshift([name, `${pastCount - past.length} earlier holders are not shown`]);
    if (waiting.length > 0) rows.push(['  waiting', `${waiting.length}, next ${waiting[0]}`]);
    show(context, rows, {
      key: name,
      holders: holders.map(({ holding: { key, from, to }, told }) => ({
        key,
        from,
        to: to ?? 0n,
        ...(told && jsonOf(told)),
      })),
      waiting,
    });
  },
};

/** As leases are printed: up to 16 hexadecimal digits. */
const isLease = /^[0-9a-f]{1,16}$/i;

const clockAt =
  (nowMs: number): Clock =>
  (agoMs) =>
    clockText(nowMs - agoMs, nowMs);

async function tell(context: Context, all: readonly MemberAsked[], lease: bigint, clock: Clock): Promise<Told> {
  const witnesses = await Promise.all(all.map((member) => witnessOf(context, member, lease)));
  const account = accountOf(witnesses);
  const so = account.life === undefined ? because(account, clock) : '';
  return { lease, witnesses, account, so, rows: storyOf(lease, account, so, clock) };
}

function show({ output }: Context, rows: readonly Row[], json: JsonValue): void {
  const width = Math.max(...rows.map(([what]) => what.length));
  output.rows({
    simple: () => rows.map(([what, text]) => `${what.padEnd(width)}  ${text}\n`),
    table: () => table(['WHAT', 'SAYS'], rows),
    json: () => json,
    fields: (lines) => {
      for (const [what, text] of rows) lines.quoted(what.trim(), text);
    },
  });
}

function jsonOf({ lease, witnesses, account, so }: Told) {
  return {
    lease: hex16(lease),
    lives: account.life !== undefined,
    so,
    members: witnesses.map(({ name, told, silence }) => ({
      name,
      ...(told === undefined ? { error: silence ?? '' } : { told: messageJson('ExplainResponse', told) }),
    })),
  };
}

async function witnessOf(context: Context, { id, name, endpoint }: MemberAsked, lease: bigint): Promise<Witness> {
  const who = { name, ...(id === undefined ? {} : { id }) };
  if (endpoint === '') return { ...who, silence: 'has not started yet' };
  try {
    const client = await context.clientOf([endpoint]);
    const told = await client.core.calls.call('explain', { id: lease }, { kind: 'read', withoutLeader: true });
    return { ...who, told };
  } catch (error) {
    if (!(error instanceof LeaseError)) throw error;
    if (error.code === 'permission_denied') throw new Exit(exitCodes.error, errorText(error));
    return { ...who, silence: error.code === 'unimplemented' ? 'is of a release that cannot tell' : 'does not answer' };
  }
}

export const whyCommands: readonly Command[] = [why];
