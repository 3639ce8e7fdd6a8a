/** `leasectl why`: asks all members why a lease ended or a lock was lost, or who keeps it. */
import { LeaseError } from '../client/errors.ts';
import type { ResponseOf } from '../client/wire/codec.ts';
import type { Witness } from '../why/account.ts';
import { inquire, type Told } from '../why/inquiry.ts';
import type { Row } from '../why/story.ts';
import { allMembers, type MemberAsked } from './all-members.ts';
import { type Command, type Context, onlyArgument } from './context.ts';
import { errorText } from './errors.ts';
import { Exit, exitCodes } from './exit.ts';
import { hex16, type JsonValue } from './go-text.ts';
import { messageJson } from './output/message.ts';
import { table } from './output/table.ts';
import { pastOf } from './why-past.ts';

/** With its whole answer, for JSON. */
interface WireWitness extends Witness {
  readonly told?: ResponseOf<'explain'>;
}

const why: Command = {
  name: 'why',
  usage: '<leaseID or key>',
  summary: 'Explain why a lease or lock was lost, or show its holder',
  about: `Combines what each member has recorded since its start: ended leases, last renewals, leader changes and freezes.
For a key or lock, lists the most recent holders since the last compaction.`,
  examples: ['why lock/invoice', 'why 694d81417acd4c0a  # as lease list prints it'],
  flags: [],
  prints: 'rows',
  typedWhole: true,
  async run(context) {
    const name = onlyArgument(context, 'why needs a lease ID or a key as argument');
    const all = await allMembers(context);
    const found = await inquire(name, {
      witnessesOf: (lease) => Promise.all(all.map((member) => witnessOf(context, member, lease))),
      pastOf: (key, pastMax) => pastOf(context, key, pastMax),
    });
    if (found.type === 'lease') return show(context, found.rows, jsonOf(found.told));
    if (found.type === 'nothing') {
      show(context, found.rows, { key: name });
      throw new Exit(exitCodes.error, '');
    }
    const { rows, holders, waiting } = found;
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

function jsonOf({ lease, witnesses, account, so }: Told<WireWitness>) {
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

async function witnessOf(context: Context, { id, name, endpoint }: MemberAsked, lease: bigint): Promise<WireWitness> {
  const who = { name, ...(id === undefined ? {} : { id }) };
  if (endpoint === '') return { ...who, silence: 'has not started yet' };
  try {
    const client = await context.clientOf([endpoint]);
    const told = await client.core.calls.call('explain', { id: lease }, { kind: 'read', withoutLeader: true });
    return { ...who, told, toldAtMs: Date.now() };
  } catch (error) {
    if (!(error instanceof LeaseError)) throw error;
    if (error.code === 'permission_denied') throw new Exit(exitCodes.error, errorText(error));
    return { ...who, silence: error.code === 'unimplemented' ? 'is of a release that cannot tell' : 'does not answer' };
  }
}

export const whyCommands: readonly Command[] = [why];
