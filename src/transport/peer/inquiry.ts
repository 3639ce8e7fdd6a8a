/**
 * Carries a newcomer's inquiry and its report (`core/node/enrollment/inquiry.ts`), on a connection of their own. A
 * newcomer has no IDs to check, so mutual TLS alone authenticates both sides.
 */
import {
  type Answer,
  type Inquiry,
  inquiryTypes,
  processStates,
  type Report,
} from '../../core/node/enrollment/inquiry.ts';
import { claimRefusals } from '../../core/raft/confchange/claim.ts';
import { memberTextBytesMax } from '../../core/raft/confchange/membership.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';
import { onAbort } from './abort.ts';
import { isPeerUrl } from './address.ts';
import { Channel } from './channel.ts';
import { connectTo, type DialOptions, handshakeTimedOut } from './connect.ts';
import { anonymousHello, writeHello } from './handshake/hello.ts';
import { readRejection } from './handshake/rejection.ts';
import { ByteReader } from './wire/byte-reader.ts';
import type { ByteWriter } from './wire/byte-writer.ts';

/** For the connection, and again for the report. A poll lasts as long as its slowest address. */
const timeoutMs = 3_000;
const refusals = [undefined, ...claimRefusals];

/** Never rejects. */
export async function inquire(
  url: string,
  inquiry: Inquiry,
  { timings, tls }: DialOptions,
  signal: AbortSignal,
): Promise<Answer> {
  if (!url.startsWith('https:')) return toNoReport('its URL has no TLS');
  const socket = await connectTo({ url, tls, timeoutMs }, signal);
  if (typeof socket === 'string') return toNoReport(socket);
  const channel = new Channel(socket);
  // The leader makes an inquiry of its own before it responds to a claim.
  const timer = setTimeout(() => channel.destroy(handshakeTimedOut), (inquiry.type === 'claim' ? 3 : 1) * timeoutMs);
  const removeListener = onAbort(signal, () => channel.destroy('stopped'));
  try {
    channel.write('hello', (writer) => writeHello(writer, anonymousHello('inquiry')));
    channel.write('inquiry', (writer) => writeInquiry(writer, inquiry));
    channel.establish(timings);
    const frame = await channel.read();
    if (frame === undefined) return toNoReport(channel.closeReason ?? 'closed');
    if (frame.type === 'refusal') return toNoReport(readRejection(frame.body)?.text ?? 'refused');
    return (frame.type === 'inquiryReport' ? readReport(frame.body) : undefined) ?? toNoReport('malformed response');
  } finally {
    clearTimeout(timer);
    removeListener();
    channel.destroy('request finished');
  }
}

function toNoReport(reason: string): Answer {
  return { state: reason.endsWith(handshakeTimedOut) ? 'silent' : 'unreachable', reason };
}

export function writeInquiry(writer: ByteWriter, { type, name, id, url, replaces }: Inquiry): void {
  writer.u8(inquiryTypes.indexOf(type));
  writer.text(name);
  writer.u64(id);
  writer.text(url);
  writer.u64(replaces);
}

/** Undefined if the bytes are malformed. Like `readReport`, it ignores fields of later releases. */
export function readInquiry(body: Buffer): Inquiry | undefined {
  const reader = new ByteReader(body);
  const inquiry = {
    type: reader.oneOf(inquiryTypes),
    name: reader.text(memberTextBytesMax / 4),
    id: reader.u64(),
    url: reader.text(memberTextBytesMax / 4),
    replaces: reader.u64(),
  };
  return reader.ok && inquiry.name !== '' && inquiry.id !== NO_MEMBER && isPeerUrl(inquiry.url) ? inquiry : undefined;
}

export function writeReport(writer: ByteWriter, { state, name, id, foundingId, cluster }: Report): void {
  writer.u8(processStates.indexOf(state));
  writer.text(name);
  writer.u64(id);
  writer.u64(foundingId ?? NO_MEMBER);
  writer.bool(cluster !== undefined);
  if (cluster === undefined) return;
  writer.u64(cluster.id);
  writer.bytes(cluster.members);
  writer.bool(cluster.isLeader);
  writer.u64(cluster.occupant);
  writer.bool(cluster.isOccupantConnected);
  writer.u8(refusals.indexOf(cluster.refusal));
}

export function readReport(body: Buffer): Report | undefined {
  const reader = new ByteReader(body);
  const report = {
    state: reader.oneOf(processStates),
    name: reader.text(),
    id: reader.u64(),
    foundingId: reader.u64() || undefined,
  };
  if (!reader.bool()) return reader.ok ? report : undefined;
  const cluster = {
    id: reader.u64(),
    members: Uint8Array.from(reader.bytes()),
    isLeader: reader.bool(),
    occupant: reader.u64(),
    isOccupantConnected: reader.bool(),
    refusal: refusals[reader.u8()],
  };
  return reader.ok ? { ...report, cluster } : undefined;
}
