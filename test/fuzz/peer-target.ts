/**
 * Fuzz target for the peer protocol. The first byte selects the size of socket reads and whether the handshake is complete. Each record is
 * a frame type and a body, and gets a valid checksum; type 0 sends raw bytes. No decoder may throw, and a decoded message must survive
 * being encoded again.
 */
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { Prng } from '../../src/base/prng.ts';
import { finish } from '../../src/base/steps.ts';
import { hostOf, isPeerUrl } from '../../src/peer/address.ts';
import { readAskAnswer, writeAskAnswer } from '../../src/peer/ask.ts';
import { ByteReader } from '../../src/peer/byte-reader.ts';
import { Channel } from '../../src/peer/channel.ts';
import { decodePeerMessage, encodePeerMessage, writePeerMessage } from '../../src/peer/codec.ts';
import { type Frame, FrameWriter, typeOffset } from '../../src/peer/frame.ts';
import { checkAcceptor, checkDialer } from '../../src/peer/handshake.ts';
import { ownFacts, readHello, writeHello } from '../../src/peer/hello.ts';
import { readMarks } from '../../src/peer/marks.ts';
import { readRefusal, refusal, writeRefusal } from '../../src/peer/refusal.ts';
import * as snapshot from '../../src/peer/snapshot-codec.ts';
import { defaultTimings } from '../../src/peer/timings.ts';
import { validateMessage, validateSnapshotHead } from '../../src/raft/validate.ts';
import { encodeCommand, packCommands, readingCommands, readingForwarded } from '../../src/state/codec.ts';
import { Machine } from '../../src/state/machine.ts';
import { unpacked } from '../../src/state/version-pack.ts';
import { encodeMembership } from '../../src/store/membership.ts';
import { anyMessageOf, messageTypes } from '../peer/messages.ts';
import { randomCommand } from '../state/commands.ts';
import { imageWith, packBytesOf } from '../state/packs.ts';
import { MemorySocket } from './memory-socket.ts';
import { joinRecords, splitRecords } from './records.ts';
import { failOnUncaught } from './uncaught.ts';

const self = 2n;
const facts = ownFacts(2, 'http://127.0.0.1:2380');
const identity = { clusterId: 7n, boot: 2, token: 5n };
const hello = { protocol: 2, member: 1n, target: self, purpose: 'messages', ...identity, ...facts };
const checks = {
  ...identity,
  self,
  facts,
  dataFormat: 2,
  knows: (member) => member <= 3n,
  seen: () => 2,
  check: (_member, boot) => ['older', 'older', 'same'][boot] ?? 'new',
  present: (member) => (member === 3n ? { ...identity, address: '127.0.0.1:1' } : undefined),
};

export function fuzz(input: Buffer): Promise<void> {
  return failOnUncaught(async () => {
    const [mode = 0] = input;
    const bytes = Buffer.concat(splitRecords(input.subarray(1)).map(frameOf));
    const socket = new MemorySocket();
    const channel = new Channel(socket);
    channel.onRoundTrip = (ms) => assert(ms >= 0 && ms <= performance.now(), `impossible round-trip time: ${ms} ms`);
    if (mode % 2 === 0) channel.open(defaultTimings);
    channel.consume((frame) => decoders[frame.type]?.(frame));
    const readBytes = mode >> 1 || bytes.length;
    for (let at = 0; at < bytes.length; at += readBytes) socket.push(bytes.subarray(at, at + readBytes));
    await nextTurn();
    channel.end('end of input');
  });
}

function frameOf(record: Buffer): Buffer {
  if (!record[0]) return record.subarray(1);
  const frame = Buffer.concat([Buffer.alloc(typeOffset), record]);
  frame.writeUInt32LE(record.length - 1, 4);
  frame.writeUInt32LE(crc32(frame.subarray(4)), 0);
  return frame;
}

const decoders: Record<string, (frame: Frame) => unknown> = {
  hello({ body }) {
    const received = readHello(body);
    if ('reason' in received) return;
    checkDialer(received, checks);
    checkAcceptor(received, { ...hello, member: self, target: 1n }, checks);
    if (isPeerUrl(received.url)) hostOf(received.url);
  },
  message({ body, owned }) {
    const decoded = decodePeerMessage(body, owned);
    if (!decoded.ok) return;
    const { message } = decoded;
    assert.deepEqual(decodePeerMessage(encodePeerMessage(message), true), decoded);
    validateMessage(message, self);
    if (message.type === 'forwardCommands') finish(readingForwarded(message.commands));
    if (message.type === 'append') for (const { payload } of message.entries) finish(readingCommands(payload));
  },
  snapshotHead({ body }) {
    const head = snapshot.readSnapshotHead(body);
    if (head !== undefined) validateSnapshotHead(head, self);
  },
  snapshotChunk: ({ body, owned }) => snapshot.readSnapshotRecords(body, owned),
  snapshotPack: ({ body, owned }) => unpacked(snapshot.readSnapshotPacks(body, owned) ?? []),
  snapshotEnd: ({ body }) => snapshot.readSnapshotEnd(body),
  refusal: ({ body }) => readRefusal(body),
  askAnswer: ({ body }) => readAskAnswer(body),
  marks: ({ body }) => readMarks(new ByteReader(body)),
};

const envelope = { from: 1n, to: self, term: 1 };
const configuration = { voters: [1n, self], learners: [3n] };

export function seeds(): Buffer[] {
  const record = (type, write, value) =>
    Buffer.concat(new FrameWriter().frame(type, (writer) => write(writer, value)).pieces).subarray(typeOffset);
  const raw = (type, bytes) => record(type, (writer) => writer.raw(Buffer.from(bytes)));
  const image = imageWith([3, 20]);
  return [
    ...seedMessages().map((message) => record('message', writePeerMessage, message)),
    record('hello', writeHello, hello),
    record('hello', writeHello, { ...hello, protocol: 1 }),
    record('refusal', writeRefusal, refusal('notReady', 'starting')),
    record('askAnswer', writeAskAnswer, { knownBoot: 1, fresh: false }),
    record('snapshotHead', snapshot.writeSnapshotHead, { ...envelope, meta: { index: 9, term: 1, configuration } }),
    record('snapshotChunk', snapshot.writeSnapshotRecords, [image.meta]),
    record('snapshotEnd', snapshot.writeSnapshotEnd, { records: 3 }),
    raw('snapshotPack', packBytesOf(image.versions)),
    raw('marks', Buffer.alloc(24, 1)),
    joinRecords(raw('ping', Buffer.alloc(8)), raw('pong', Buffer.alloc(8))),
    joinRecords(raw('part', [1, 0, 0, 0, 9]), raw('part', [0, 0, 0, 0, 3])),
  ].map((records) => Buffer.concat([Buffer.of(0), records]));
}

function seedMessages() {
  const prng = new Prng(1, 'peer seeds');
  const machine = new Machine();
  const origin = { member: 1n, boot: 1, seq: 1 };
  const commands = Array.from({ length: 100 }, () =>
    encodeCommand({ origin, command: randomCommand(prng, machine, 1) }),
  );
  const members = [1n, 2n, 3n].map((id) => ({ id, name: `n${id}`, peerUrls: [`http://127.0.0.1:${id}`] }));
  const position = { prevIndex: 0, prevTerm: 0, commit: 0, round: 0 };
  const append = (kind, payload) => ({
    type: 'append',
    ...envelope,
    ...position,
    entries: [{ index: 1, term: 1, kind, payload }],
  });
  return [
    ...messageTypes.map((type) => anyMessageOf(prng, type, 1n, self)),
    ...commands.map((command) => ({ type: 'forwardCommands', ...envelope, boot: 1, batch: 1, commands: [command] })),
    append('commands', packCommands(commands.slice(0, 2))),
    append('configuration', encodeMembership({ configuration, members, change: { number: 2, rising: [3n], origin } })),
  ];
}
