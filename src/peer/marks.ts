/**
 * Marks tell members from strangers, on plain connections too. Each data directory has a secret one, and keeps those of the other members.
 * A dialer shows the marks that it knows, behind the hellos; the member that it dials proves its own with a code. Owns the layout and the
 * rules. Values only, no socket. Invariant: S9.
 *
 * The first mark shown in the name of a listed member is taken for its own. Members of release 0.1 have none.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { MemberId } from '../store/entry.ts';
import type { ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import { type HelloChecks, hex } from './handshake.ts';
import type { Hello } from './hello.ts';
import { type Refusal, type RefusalReason, refusal } from './refusal.ts';

/** Marks by member, as 32 hexadecimal digits each. */
export type MarkBook = ReadonlyMap<MemberId, string>;

/** The marks that this member keeps. */
export interface Marks {
  /** Ours first. */
  readonly known: MarkBook;
  /** Adds marks of members that have none yet. Resolves when they are on disk. Calls may overlap. */
  learn(marks: MarkBook): Promise<void>;
}

/** Fits a first frame. */
const shownMax = 32;
const markBytes = 16;

/** The code by which the dialed member proves its mark: over the dialer's hello, and the reason if it refuses. */
export function proofOf(mark: string, asked: Hello, reason: RefusalReason | '' = ''): string {
  const { clusterId, member, target, boot, token, purpose, challenge } = asked;
  // Only this refusal rests on them. Whoever changed them on the way could otherwise have it proven.
  const earlier = reason === 'staleBoot' ? (asked.earlierTokens ?? []) : [];
  const said = [clusterId, member, target, boot, token, purpose, challenge, reason, ...earlier].join(' ');
  return createHmac('sha256', mark)
    .update(said)
    .digest('hex')
    .slice(0, 2 * markBytes);
}

/** Whether the dialed member has said, in its answer, that it has no mark, though we know one: it went back to an older release. */
export function hasLostMark(asked: Hello, { proof }: Hello, marks: Marks | undefined): boolean {
  return proof === undefined && marks?.known.has(asked.target) === true;
}

/** The dialer's check of the answer. */
export function checkProof(asked: Hello, { proof }: Hello, marks: Marks | undefined): Refusal | undefined {
  const mark = marks?.known.get(asked.target);
  if (proof === undefined || mark === undefined || isSame(proof, proofOf(mark, asked))) return undefined;
  return unproven(asked.target);
}

/**
 * Whether a refusal comes from the member that we dialed. Before we know any mark, whoever answers at its address is believed; and so is
 * one whose mark we lack if it says that our own directory is new.
 */
export function isProven(asked: Hello, { reason, proof }: Refusal, marks: Marks | undefined): boolean {
  if (marks === undefined || marks.known.size <= 1) return true;
  const mark = marks.known.get(asked.target);
  return mark === undefined ? reason === 'emptyReturn' : isSame(proof, proofOf(mark, asked, reason));
}

/**
 * The acceptor's check of a dialer; `shown` is undefined if it has no marks. `there`: how the member that we dialed at its own address
 * answered, if we are connected.
 */
export function checkMarks(
  { member, boot, token }: Hello,
  shown: MarkBook | undefined,
  there: Hello | undefined,
  { known }: Marks,
  checks: Pick<HelloChecks, 'knows'>,
): Refusal | undefined {
  const mark = known.get(member);
  if (mark !== undefined) {
    const isThere = there !== undefined && there.proof === undefined && there.boot === boot && there.token === token;
    return (shown === undefined ? isThere : isSame(shown.get(member), mark)) ? undefined : unproven(member);
  }
  if (checks.knows(member) || known.size <= 1) return undefined;
  // Only a newer list than ours has it. Some member has shown it a mark that we know.
  const isVouchedFor = [...(shown ?? [])].some(([id, its]) => isSame(known.get(id), its));
  return isVouchedFor ? undefined : unproven(member);
}

/** The marks in `shown` that are news: those of the dialer and of listed members. */
export function newsIn(
  shown: MarkBook,
  from: MemberId,
  { known }: Marks,
  { knows }: Pick<HelloChecks, 'knows'>,
): MarkBook {
  return new Map([...shown].filter(([id]) => !known.has(id) && (id === from || knows(id))));
}

/** Takes as long for a guess that is nearly right. */
function isSame(claimed: string | undefined, known: string): boolean {
  return claimed?.length === known.length && timingSafeEqual(Buffer.from(claimed), Buffer.from(known));
}

/** Said behind a final refusal that is passed over. */
export function notProven(member: MemberId): string {
  return `; this member goes on, as whoever says so does not prove to be member ${hex(member)}`;
}

function unproven(member: MemberId): Refusal {
  const remedy = 'if it is no stranger, its file MARKS is lost: remove the member and add a new one';
  return refusal('mark', `who says to be member ${hex(member)} does not show its mark; ${remedy}`);
}

export function writeMarks(writer: ByteWriter, { known }: Marks): void {
  const [own, ...others] = known;
  for (const [member, mark] of [...(own === undefined ? [] : [own]), ...others.slice(1 - shownMax)]) {
    writer.u64(member);
    writer.raw(Buffer.from(mark, 'hex'));
  }
}

export function readMarks(reader: ByteReader): MarkBook | undefined {
  const shown = new Map<MemberId, string>();
  while (reader.ok && reader.left > 0) shown.set(reader.u64(), reader.raw(markBytes).toString('hex'));
  return reader.ok ? shown : undefined;
}
