/**
 * Checks the other side's hello before anything after it is read. Owns the checks, and the choice of refusals that stop a member. Values
 * only, no socket. Invariants: S6 (detects foreign, older and emptied directories).
 */
import { releaseOfDataFormat } from '../base/data-format.ts';
import type { MemberId } from '../store/entry.ts';
import type { Hello, SpeakerFacts } from './hello.ts';
import { type Refusal, type RefusalReason, refusal } from './refusal.ts';

/** The start of a currently connected member. */
export interface PresentStart {
  readonly boot: number;
  readonly token: bigint;
  /** Its remote address, `host:port`. */
  readonly address: string;
}

/** This member's state for checking a hello. */
export interface HelloChecks {
  readonly clusterId: bigint;
  readonly self: MemberId;
  /** Our number of starts; 0 while we have no data, when only questions are answered. */
  readonly boot: number;
  /** This start's token. */
  readonly token: bigint;
  /** Those of the starts before, as in a hello. */
  readonly earlierTokens?: Hello['earlierTokens'];
  /** Highest format in our data directory; it can rise at runtime. */
  readonly dataFormat: number;
  /** Our current facts for a hello. */
  readonly facts: SpeakerFacts;
  /** Whether the member belongs to the cluster. */
  knows(member: MemberId): boolean;
  /** The highest boot seen of the member; 0 if none. */
  seen(member: MemberId): number;
  /** Compares a start with the newest one seen. */
  check(member: MemberId, boot: number, token: bigint): BootVerdict;
  /** The start of the member if it is connected and alive, else undefined. */
  present(member: MemberId): PresentStart | undefined;
}

/** The result of comparing a start: newer, the same one, or an older copy of the directory. */
export type BootVerdict = 'new' | 'same' | 'older';

/**
 * Whether a refusal must stop this member at its start `boot`: it was removed, or could break its earlier promises. No other refusal stops
 * a member with data, since the refusing side may be the foreign one. Without data, it can only be a first start.
 */
export function isFatal(reason: RefusalReason, boot: number): boolean {
  return reason === 'staleBoot' || reason === 'removed' || (reason === 'emptyReturn' && boot <= 1);
}

/** The acceptor's checks of a dialer. Undefined: accept it once its boot is noted. */
export function checkDialer(hello: Hello, own: HelloChecks): Refusal | undefined {
  const stranger = checkIdentity(hello, own);
  if (stranger !== undefined) return stranger;
  if (hello.purpose === 'ask') return undefined;
  if (own.boot === 0) return refusal('notReady', `member ${hex(own.self)} has not started yet`);
  return checkBoot(hello, own);
}

/** The dialer's checks of the member that answered. */
export function checkAcceptor(hello: Hello, asked: Hello, own: HelloChecks): Refusal | undefined {
  const stranger = checkIdentity(hello, own);
  if (stranger !== undefined) return stranger;
  if (hello.member !== asked.target) {
    return refusal('wrongTarget', `dialed member ${hex(asked.target)} but ${hex(hello.member)} answered`);
  }
  if (hello.purpose !== asked.purpose) return refusal('malformed', 'the answer is for another purpose');
  return asked.purpose === 'ask' ? undefined : checkBoot(hello, own);
}

function checkIdentity(hello: Hello, own: HelloChecks): Refusal | undefined {
  if (hello.clusterId !== own.clusterId) {
    const theirs = `member ${hex(hello.member)} is of cluster ${hex(hello.clusterId)}`;
    const ours = `member ${hex(own.self)} of cluster ${hex(own.clusterId)}`;
    const remedy = 'stop the one that does not belong there, or correct its peer URL or --initial-cluster-token';
    return refusal('clusterMismatch', `cluster id mismatch: ${theirs}, ${ours}; ${remedy}`);
  }
  if (hello.member === own.self) return refusal('selfDial', `member ${hex(own.self)} talks to itself`);
  if (hello.target !== own.self) {
    return refusal('wrongTarget', `looking for member ${hex(hello.target)}, this is ${hex(own.self)}`);
  }
  return checkMember(hello, own) ?? checkFormat(hello, own);
}

/** Of two member lists the one with the higher number counts: we may lag behind the one that has a member which ours lacks. */
function checkMember({ member, listNumber }: Hello, own: HelloChecks): Refusal | undefined {
  if (own.knows(member) || listNumber > own.facts.listNumber) return undefined;
  if (listNumber === own.facts.listNumber)
    return refusal('unknownMember', `member ${hex(member)} is not in the cluster`);
  return refusal('removed', `member ${hex(member)} was removed from cluster ${hex(own.clusterId)}`);
}

/** Refuses a member that cannot read our data format, as it would misread our messages. */
export function checkFormat(hello: SpeakerFacts & Pick<Hello, 'member'>, own: HelloChecks): Refusal | undefined {
  const { dataFormat } = own;
  if (hello.newestFormat < dataFormat) {
    const needed = `this cluster's data need leasehold ${releaseOfDataFormat(dataFormat)} or newer`;
    return refusal('dataFormat', `${needed}; member ${hex(hello.member)} runs ${hello.release}: upgrade it`);
  }
  if (hello.oldestFormat <= dataFormat) return undefined;
  const unread = `leasehold ${hello.release} no longer reads this cluster's data (format ${dataFormat})`;
  return refusal('dataFormat', `${unread}; run a release between the two on member ${hex(hello.member)} first`);
}

/** The last resort if a member's data cannot be restored. */
export const orWithout = 'or remove this member and add a new one (docs/OPERATING.md#changing-members)';

/**
 * Refuses a boot below the highest seen, the same number with another token, and a later start that follows such a one: the member last ran
 * from another directory (S6).
 */
function checkBoot(hello: Hello, own: HelloChecks): Refusal | undefined {
  const { member, boot, token } = hello;
  const seen = own.seen(member);
  const tokenThen = hello.earlierTokens?.[boot - seen - 1];
  const hasForked = tokenThen !== undefined && own.check(member, seen, tokenThen) === 'older';
  if (boot > 0 && !hasForked && own.check(member, boot, token) !== 'older') return checkPresent(hello, own);
  const another = 'another start of that number';
  const comes = boot === seen ? another : `start ${boot}${hasForked ? `, after ${another}` : ''}`;
  const known = `member ${hex(member)} was seen at start ${seen} and comes with ${comes}`;
  if (boot <= 1) {
    return refusal('emptyReturn', `${known}: its data directory is new; restore the old one, ${orWithout}`);
  }
  return refusal('staleBoot', `${known}: its data directory is an older copy; restore the newest, ${orWithout}`);
}

/**
 * Refuses a second start while the first is connected: it runs on a copy of the directory. A restarted member has closed its connections.
 */
function checkPresent(hello: Hello, own: HelloChecks): Refusal | undefined {
  const present = own.present(hello.member);
  if (present === undefined || (present.boot === hello.boot && isSame(present.token, hello.token))) return undefined;
  const here = `member ${hex(hello.member)} is here from ${present.address} at start ${present.boot}`;
  const copies = 'if this lasts, two processes run on copies of one data directory; stop one';
  return refusal('busy', `${here} and comes with start ${hello.boot} too: ${copies}`);
}

/** 0n means unknown. */
function isSame(token: bigint, other: bigint): boolean {
  return token === other || token === 0n || other === 0n;
}

/** A member or cluster id as etcd prints it. */
export function hex(id: bigint): string {
  return id.toString(16);
}
