/**
 * What a member notes of ended leases happened (L16): each end that an entry brought, once, in order, with its cause and its revision, and
 * nothing else. Held against the lives of leases, which the log's first application anywhere tells.
 */
import type { Notes } from '../../../src/node/notes.ts';
import type { Entry, Index } from '../../../src/store/entry.ts';
import { fail } from './fail.ts';
import type { Life } from './lives.ts';

const causes = { expired: 'expire', revoked: 'revoke', emptied: 'emptied' } as const;

export class NoteChecks {
  readonly #ended = new Map<Index, readonly Life[]>();
  /** How many ends of each start of a member are judged. */
  readonly #judged = new WeakMap<Notes, number>();

  /** The log went on. */
  applied(index: Index, ended: readonly Life[]): void {
    if (ended.length > 0) this.#ended.set(index, ended);
  }

  /** A member whose memory flipped a bit has applied an entry. Its notes are not judged, now or once it has another one's state. */
  passOver(notes: Notes): void {
    this.#judged.set(notes, notes.count);
  }

  /** A member has applied an entry, after which its store stands at `revision`. */
  appliedBy(member: string, notes: Notes, { index }: Entry, revision: number): void {
    const from = this.#judged.get(notes) ?? 0;
    this.#judged.set(notes, notes.count);
    const happened = (this.#ended.get(index) ?? []).map(({ id, cause }) => `${id} ${cause}`);
    const noted = [];
    let last = 0;
    for (let number = from; number < notes.count; number++) {
      const end = notes.endAt(number);
      if (end === undefined) continue;
      noted.push(`${end.id} ${causes[end.cause]}`);
      if (end.keyCount > 0 !== end.revision > last || end.revision > revision)
        fail('L16', `${member} notes revision ${end.revision} for the end of lease ${end.id} by entry ${index}`);
      last = Math.max(last, end.revision);
    }
    if (ordered(noted) !== ordered(happened))
      fail('L16', `${member} notes for entry ${index}: ${noted.join()}; it ended: ${happened.join()}`);
  }
}

/** Leases that lose their last keys together end in no promised order. */
function ordered(ends: readonly string[]): string {
  const runs: string[][] = [[]];
  for (const end of ends) {
    if (end.endsWith('emptied')) runs.at(-1)?.push(end);
    else runs.push([end], []);
  }
  return runs.flatMap((run) => run.sort()).join();
}
