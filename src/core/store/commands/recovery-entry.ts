/** The log entry with which a cluster begins that takes the place of another (docs/internals/recovery.md). */
import { type Entry, type Index, NO_MEMBER, type Term } from '../../raft/entry.ts';
import { encodeCommand, packCommands } from './codec.ts';

const origin = { member: NO_MEMBER, boot: 0, seq: 0 } as const;
const payload = packCommands([encodeCommand({ origin, command: { type: 'recover' } })]);

export function recoveryEntry(index: Index, term: Term): Entry {
  return { index, term, kind: 'commands', payload };
}
