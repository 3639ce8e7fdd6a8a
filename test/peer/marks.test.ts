/** S9: no frame of a stranger ends a member or changes its disk. Strangers and impostors are of the test's own making. */

import { createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { peerFirstFrameBytesMax } from '../../src/base/limits.ts';
import { ByteReader } from '../../src/peer/byte-reader.ts';
import { encodePeerMessage } from '../../src/peer/codec.ts';
import { type Frame, FrameParser } from '../../src/peer/frame.ts';
import { type Hello, ownFacts, readHello, writeHello } from '../../src/peer/hello.ts';
import { type MarkBook, proofOf, readMarks, writeMarks } from '../../src/peer/marks.ts';
import type { PeersOptions } from '../../src/peer/peers.ts';
import { type RefusalReason, refusal, writeRefusal } from '../../src/peer/refusal.ts';
import { MemoryBoots, MemoryMarks, markOf, nowhere, TestMember, until } from './member.ts';
import { frameOf, goodHello, helloOf, Stranger } from './raw.ts';
import { saysNewer, saysRemoved } from './stranger-scripts.ts';

const marksOf = (...members: bigint[]): MarkBook => new Map(members.map((member) => [member, markOf(member)]));
const marksFrame = (known: MarkBook): Buffer =>
  frameOf('marks', (writer) => writeMarks(writer, { known, learn: () => Promise.resolve() }));
const messageOf = (from: bigint): Buffer =>
  frameOf('message', (writer) =>
    writer.raw(encodePeerMessage({ type: 'roundRequest', from, to: 2n, term: 1, boot: 1, context: 1 })),
  );

/** Member 2 in its fifth start. It has met 1 and 3; 4 is new in the list. */
async function member2(urls: Readonly<Record<string, string>> = {}, more: Partial<PeersOptions> = {}) {
  const marks = new MemoryMarks(2n, marksOf(1n, 3n));
  const boots = new MemoryBoots();
  boots.boots.set(1n, 3);
  const peers = [1n, 3n, 4n].map((member) => ({ member, url: urls[`${member}`] ?? nowhere }));
  const options = { marks: () => marks, listNumber: () => 2, ...more };
  const member = await TestMember.listening(2n, peers, { boots, timings: { newsMs: 0 }, more: options });
  member.peers.start(5, 5n);
  return { member, marks, boots };
}

const strangers: readonly [string, Partial<Hello>, MarkBook | undefined][] = [
  ['a known member, without marks', { member: 1n }, undefined],
  ['a known member, in the words of release 0.1', { member: 1n, protocol: 1 }, undefined],
  ['a known member, with another mark', { member: 1n }, new Map([[1n, markOf(9n)]])],
  ['a known member, with the mark of another one', { member: 1n }, marksOf(3n)],
  ['a member of a newer list, without marks', { member: 9n, listNumber: 7 }, undefined],
  ['a member of a newer list that no member has shown a mark', { member: 9n, listNumber: 7 }, marksOf(9n)],
];
test.each(strangers)('who comes in the name of %s changes nothing', async (_, over, shown) => {
  const { member, marks, boots } = await member2();
  const before = marks.known;
  const hello = helloOf({ boot: 1_000_000, url: 'http://127.0.0.1:9', challenge: shown && 1n, ...over });
  const stranger = new Stranger(member.port);
  stranger.send(Buffer.concat([hello, ...(shown ? [marksFrame(shown)] : []), messageOf(over.member ?? 0n)]));
  await stranger.whenClosed();
  expect(stranger.refusal?.reason).toBe(over.protocol === 1 ? 'busy' : 'mark');
  expect(member.refused.at(-1)?.text).toMatch(/does not show its mark; if it is no stranger, its file MARKS is lost/);
  expect([boots.noted, member.messages, marks.known]).toEqual([[], [], before]);
});

const members: readonly [string, Partial<Hello>, MarkBook][] = [
  ['who shows its mark', { member: 1n, boot: 4 }, marksOf(1n)],
  ['who comes for the first time', { member: 4n }, marksOf(4n)],
  ['whom another member has shown its mark', { member: 9n, listNumber: 7, url: nowhere }, marksOf(9n, 3n)],
];
test.each(members)('%s is let in, and its mark is kept', async (_, over, shown) => {
  const { member, marks } = await member2();
  const id = over.member ?? 0n;
  const dialer = new Stranger(member.port);
  dialer.send(Buffer.concat([helloOf({ challenge: 1n, ...over }), marksFrame(shown), messageOf(id)]));
  await until('the message', () => member.messages.length === 1);
  expect(marks.known.get(id)).toBe(markOf(id));
  expect(member.boots.noted).toEqual([[id, over.boot ?? 1]]);
});

test('marks of those that are in no list are not kept, and a kept one never changes', async () => {
  const { member, marks } = await member2();
  const shown = new Map([...marksOf(4n, 77n), [3n, markOf(5n)]]);
  const dialer = new Stranger(member.port).send(helloOf({ member: 4n, challenge: 1n }));
  dialer.send(Buffer.concat([marksFrame(shown), messageOf(4n)]));
  await until('the message', () => member.messages.length === 1);
  expect(marks.known).toEqual(marksOf(2n, 1n, 3n, 4n));
});

/** Answers each hello at an address of its own, as `answer` says. */
async function answering(answer: (asked: Hello) => Buffer): Promise<{ url: string; asked: Hello[]; heard: Frame[] }> {
  const asked: Hello[] = [];
  const heard: Frame[] = [];
  const server = createServer((socket: Socket) => {
    const parser = new FrameParser(peerFirstFrameBytesMax);
    socket.on('error', () => {});
    socket.on('data', (chunk) => {
      parser.push(Buffer.from(chunk));
      for (let frame = parser.next(); frame !== undefined; frame = parser.next()) {
        if (typeof frame === 'string') throw new Error(frame);
        const hello = frame.type === 'hello' ? readHello(frame.body) : undefined;
        if (hello === undefined || 'reason' in hello) heard.push(frame);
        else {
          asked.push(hello);
          socket.write(answer(hello));
        }
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  return { url: `http://127.0.0.1:${(server.address() as { port: number }).port}`, asked, heard };
}

const refusing = (reason: RefusalReason, mark?: string) => (asked: Hello) =>
  frameOf('refusal', (writer) => {
    const proof = mark === undefined ? undefined : proofOf(mark, asked, reason);
    writeRefusal(writer, { ...refusal(reason, 'you are out'), proof });
  });

const refusers: readonly [RefusalReason, string | undefined, boolean][] = [
  ['removed', undefined, false],
  ['staleBoot', undefined, false],
  ['removed', markOf(9n), false],
  ['removed', markOf(2n), false],
  ['removed', markOf(1n), true],
  ['staleBoot', markOf(1n), true],
];
test.each(refusers)('%s, said at a member’s address with mark %s, is final: %s', async (reason, mark, isFinal) => {
  const { url, asked } = await answering(refusing(reason, mark));
  const { member } = await member2({ 1: url });
  await until('dialed on', () => asked.length >= 3);
  expect(member.refused.map(({ fatal }) => fatal)).toContain(isFinal);
  expect(member.refused.map(({ fatal }) => fatal)).not.toContain(!isFinal);
  expect(member.refused[0]?.text).toMatch(
    isFinal ? /^you are out$/ : /^you are out; this member goes on, .* to be member 1$/,
  );
  expect(new Set(asked.map(({ challenge }) => challenge)).size).toBe(asked.length);
});

test('a proof counts for one question and one reason', () => {
  const asked: Hello = { ...goodHello, challenge: 5n };
  const proofs = [
    proofOf(markOf(1n), asked),
    proofOf(markOf(1n), asked, 'removed'),
    proofOf(markOf(1n), asked, 'staleBoot'),
    proofOf(markOf(1n), { ...asked, challenge: 7n }, 'removed'),
    proofOf(markOf(1n), { ...asked, boot: 2 }, 'removed'),
    proofOf(markOf(3n), asked, 'removed'),
  ];
  expect(new Set(proofs).size).toBe(proofs.length);
});

const answerOf = (over: Partial<Hello>, mark?: string) => (asked: Hello) =>
  frameOf('hello', (writer) => {
    const proof = mark === undefined ? undefined : proofOf(mark, asked);
    writeHello(writer, { ...goodHello, member: asked.target, target: asked.member, boot: 1_000_000, proof, ...over });
  });

test('who answers at a member’s address without its mark is shown none, and its start is not noted', async () => {
  const without = await answering(answerOf({}));
  const other = await answering(answerOf({}, markOf(9n)));
  const { member, boots } = await member2({ 1: without.url, 3: other.url });
  await until('both met', () => member.outgoing(1n).up && other.asked.length > 1);
  expect(member.outgoing(3n).up).toBe(false);
  expect([...without.heard, ...other.heard].filter(({ type }) => type === 'marks')).toEqual([]);
  expect(boots.noted).toEqual([]);
});

test('a member that went back to a release without marks is let in once it answers so at its own address', async () => {
  const there = await answering(answerOf({ boot: 4, token: 8n, ...ownFacts(1, '') }));
  const { member } = await member2({ 1: there.url });
  await until('the link', () => member.outgoing(1n).up);
  const other = new Stranger(member.port).send(Buffer.concat([helloOf({ boot: 4, token: 9n }), messageOf(1n)]));
  await other.whenClosed();
  expect(member.messages).toEqual([]);
  new Stranger(member.port).send(Buffer.concat([helloOf({ boot: 4, token: 8n }), messageOf(1n)]));
  await until('the message', () => member.messages.length === 1);
  expect(member.boots.noted).toEqual([[1n, 4]]);
});

test('marks survive the way there and back; of many, one’s own and the last fit a first frame', () => {
  const many = marksOf(...Array.from({ length: 100 }, (_, at) => BigInt(at + 1)));
  const frame = marksFrame(many);
  expect(frame.length).toBeLessThanOrEqual(peerFirstFrameBytesMax);
  const shown = readMarks(new ByteReader(frame.subarray(9)));
  expect([...(shown?.keys() ?? [])]).toEqual([1n, ...Array.from({ length: 31 }, (_, at) => BigInt(at + 70))]);
  expect(readMarks(new ByteReader(marksFrame(marksOf(1n, 2n)).subarray(9)))).toEqual(marksOf(1n, 2n));
  expect(readMarks(new ByteReader(frame.subarray(9, -1)))).toBeUndefined();
});

test.each([saysRemoved, saysNewer])('%o', (script) => script());

test('a refusal as an older copy is not proven if the earlier tokens were changed on the way', () => {
  const ids = { clusterId: 1n, member: 2n, target: 3n, boot: 7, token: 4n, earlierTokens: [5n] };
  const sent: Hello = { protocol: 2, purpose: 'messages', ...ids, ...ownFacts(4, '') };
  expect(proofOf('mark', { ...sent, earlierTokens: [6n] }, 'staleBoot')).not.toBe(proofOf('mark', sent, 'staleBoot'));
});

test('the longest hello fits into a first frame', () => {
  const large = Number.MAX_SAFE_INTEGER;
  const facts = { ...ownFacts(4, 'u'.repeat(512), large), release: 'r'.repeat(64) };
  const hello = helloOf({ ...facts, boot: large, proof: 'p'.repeat(64), earlierTokens: Array(32).fill(1n) });
  expect(hello.length).toBeGreaterThan(900);
  expect(hello.length).toBeLessThanOrEqual(peerFirstFrameBytesMax);
});
