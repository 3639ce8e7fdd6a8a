/**
 * Dials a member and shakes hands: the counterpart of `acceptor.ts`, for links, snapshots and questions. If the handshake fails at one URL,
 * the next one is tried. Returns an open channel, a refusal or a failure; never throws for a network error.
 */
import { randomBytes } from 'node:crypto';
import type { MemberId } from '../store/entry.ts';
import type { Channel } from './channel.ts';
import { type BootVerdict, checkAcceptor, checkFormat, type HelloChecks, hex } from './handshake.ts';
import {
  type Hello,
  newestPeerProtocol,
  type PeerProtocol,
  type Purpose,
  readHello,
  release01,
  writeHello,
} from './hello.ts';
import { checkProof, hasLostMark, isProven, type Marks, writeMarks } from './marks.ts';
import type { Place } from './place.ts';
import { type Road, reach } from './reach.ts';
import { type Refusal, readRefusal, refusal } from './refusal.ts';

/** Remembers the starts of other members across our own restarts (S6). */
export interface KnownBoots {
  /** The highest boot seen; 0 if none. */
  seen(member: MemberId): number;
  /** Also compares tokens. Without this method only the number counts. */
  check?(member: MemberId, boot: number, token: bigint): BootVerdict;
  /** Called for every connection of a member. Resolves when this start and all earlier ones are on disk. Calls may overlap. */
  note(member: MemberId, boot: number, token: bigint): Promise<void>;
}

/** This member's own data for dialing. */
export interface Dialer extends Road {
  readonly checks: HelloChecks;
  readonly knownBoots: KnownBoots;
  /** Undefined before the start, and in members without marks. */
  marks(): Marks | undefined;
}

/**
 * A refusal at one of a member's URLs. `by`: the side that refused. `isProven`: the member that we dialed said it, in the handshake. Only
 * then can it be final; whoever is refused later is refused again when it dials.
 */
export interface DialRefused {
  readonly url: string;
  readonly by: 'peer' | 'us';
  readonly isProven: boolean;
  readonly refusal: Refusal;
}

export type Dialed =
  /** `answer`: the member's hello. */
  | { readonly type: 'open'; readonly channel: Channel; readonly url: string; readonly answer: Hello }
  | ({ readonly type: 'refused' } & DialRefused)
  | { readonly type: 'failed'; readonly why: string };

export interface DialEvents {
  /** The connection is open; the handshake follows. */
  onConnected?(): void;
  /** Also called if another URL then succeeds. */
  onRefused?(refused: DialRefused): void;
}

/** Dials a member at each of its URLs in turn. `signal` aborts at once. */
export async function dial(
  dialer: Dialer,
  place: Place,
  purpose: Purpose,
  signal: AbortSignal,
  events: DialEvents = {},
): Promise<Dialed> {
  let urls = place.urls;
  let last: Dialed = { type: 'failed', why: 'stopped' };
  while (urls.length > 0 && !signal.aborted) {
    const reached = await reach(place, urls, dialer, signal);
    if ('why' in reached) return last.type === 'refused' ? last : { type: 'failed', why: reached.why };
    const { channel, url } = reached;
    events.onConnected?.();
    last = await greet(dialer, place, { channel, url, purpose, protocol: newestPeerProtocol }, signal);
    if (last.type === 'refused' && last.by === 'peer' && last.refusal.reason === 'protocolVersion') {
      last = await greetRelease01(dialer, place, url, purpose, signal);
    }
    if (last.type === 'open') return last;
    if (last.type === 'refused') events.onRefused?.(last);
    urls = urls.filter((other) => other !== url);
  }
  return last;
}

/** Retries with protocol 1 for release 0.1. Such a member can read our messages while our directory has its format. */
async function greetRelease01(
  dialer: Dialer,
  place: Place,
  url: string,
  purpose: Purpose,
  signal: AbortSignal,
): Promise<Dialed> {
  const tooOld = checkFormat({ member: place.member, ...release01 }, dialer.checks);
  if (tooOld !== undefined) return { type: 'refused', by: 'us', isProven: false, url, refusal: tooOld };
  const reached = await reach(place, [url], dialer, signal);
  if ('why' in reached) return { type: 'failed', why: reached.why };
  return greet(dialer, place, { channel: reached.channel, url, purpose, protocol: 1 }, signal);
}

interface Greeting {
  readonly channel: Channel;
  readonly url: string;
  readonly purpose: Purpose;
  readonly protocol: PeerProtocol;
}

async function greet(dialer: Dialer, place: Place, greeting: Greeting, signal: AbortSignal): Promise<Dialed> {
  const { channel, purpose, protocol } = greeting;
  const { clusterId, self, boot, token, earlierTokens, facts } = dialer.checks;
  const timer = setTimeout(() => channel.end('handshake timed out'), dialer.timings.handshakeMs);
  const stop = (): void => channel.end('stopped');
  signal.addEventListener('abort', stop, { once: true });
  if (signal.aborted) stop();
  try {
    const ids = { clusterId, member: self, target: place.member, boot, token, earlierTokens };
    const hello: Hello = { protocol, ...ids, purpose, ...facts, challenge: challengeOf(dialer, greeting) };
    channel.write('hello', (writer) => writeHello(writer, hello));
    const dialed = await shake(dialer, greeting, hello);
    if (dialed.type !== 'open') channel.end('handshake failed');
    else {
      channel.open(dialer.timings);
      if (purpose !== 'ask' && !hasLostMark(hello, dialed.answer, dialer.marks())) place.name(dialed.answer.url);
    }
    return dialed;
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', stop);
  }
}

function challengeOf(dialer: Dialer, { protocol, purpose }: Greeting): bigint | undefined {
  const isMarked = protocol > 1 && purpose !== 'ask' && dialer.marks() !== undefined;
  return isMarked ? randomBytes(8).readBigUInt64LE() | 1n : undefined;
}

async function shake(dialer: Dialer, { channel, url }: Greeting, asked: Hello): Promise<Dialed> {
  const marks = dialer.marks();
  const refused = (by: DialRefused['by'], why: Refusal): Dialed => {
    return { type: 'refused', by, isProven: by === 'peer' && isProven(asked, why, marks), url, refusal: why };
  };
  const frame = await channel.read();
  if (frame === undefined) return { type: 'failed', why: channel.why ?? 'closed' };
  if (frame.type === 'refusal') {
    return refused('peer', readRefusal(frame.body) ?? refusal('malformed', 'refused without a readable reason'));
  }
  if (frame.type !== 'hello') return refused('us', refusal('notAPeer', 'no hello came back'));
  const answer = readHello(frame.body);
  if ('reason' in answer) return refused('us', answer);
  const bad = checkAcceptor(answer, asked, dialer.checks) ?? checkProof(asked, answer, marks);
  if (bad !== undefined) return refused('us', bad);
  if (answer.proof !== undefined && marks !== undefined) channel.write('marks', (writer) => writeMarks(writer, marks));
  const isNoted = asked.purpose !== 'ask' && !hasLostMark(asked, answer, marks);
  const unnoted = isNoted ? await noteStart(dialer, answer) : undefined;
  if (unnoted !== undefined) return refused('us', unnoted);
  if (channel.why !== undefined) return { type: 'failed', why: channel.why };
  return { type: 'open', channel, url, answer };
}

/** Saves the speaker's start before any of its messages is read (S6). Returns a refusal if that fails. */
export async function noteStart(dialer: Dialer, { member, boot, token }: Hello): Promise<Refusal | undefined> {
  try {
    await dialer.knownBoots.note(member, boot, token);
    return undefined;
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    return refusal('busy', `cannot remember the start of member ${hex(member)}: ${why}`);
  }
}
