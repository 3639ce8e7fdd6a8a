/**
 * Fuzz target for the peer protocol. The first byte selects the size of socket reads and whether the handshake is
 * complete. Each record is a frame type and a body, and gets a valid checksum; type 0 sends raw bytes. No decoder may
 * throw, and a decoded message must survive being encoded again.
 */
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { Prng } from '../../src/base/prng.ts';
import { runToCompletion } from '../../src/base/steps.ts';
import { encodeMembership } from '../../src/core/raft/confchange/membership.ts';
import { validateMessage, validateSnapshotHeader } from '../../src/core/raft/validate.ts';
import { StateMachine } from '../../src/core/state/state-machine.ts';
import { decodeForwarded, decodePayload, encodeCommand, packCommands } from '../../src/core/store/commands/codec.ts';
import { unpackRecords } from '../../src/core/store/records/version-pack.ts';
import { isPeerUrl, peerUrlHost } from '../../src/transport/peer/address.ts';
import { readBootQueryResponse, writeBootQueryResponse } from '../../src/transport/peer/boot-query.ts';
import { Channel } from '../../src/transport/peer/channel.ts';
import { localPeerInfo, readHello, writeHello } from '../../src/transport/peer/handshake/hello.ts';
import { newRejection, readRejection, writeRejection } from '../../src/transport/peer/handshake/rejection.ts';
import { readSecrets } from '../../src/transport/peer/handshake/secrets.ts';
import { checkAcceptor, checkDialer } from '../../src/transport/peer/handshake/validate.ts';
import { defaultTimings } from '../../src/transport/peer/timings.ts';
import { ByteReader } from '../../src/transport/peer/wire/byte-reader.ts';
import { type Frame, FrameWriter, typeOffset } from '../../src/transport/peer/wire/frame.ts';
import { decodePeerMessage, writePeerMessage } from '../../src/transport/peer/wire/message-codec.ts';
import * as snapshot from '../../src/transport/peer/wire/snapshot-codec.ts';
import { randomCommand } from '../core/state/support/commands.ts';
import { encodePack, recordsWithValues } from '../core/state/support/packs.ts';
import { anyMessageOfType, encodePeerMessage, messageTypes } from '../transport/peer/messages.ts';
import { MemorySocket } from './memory-socket.ts';
import { joinRecords, splitRecords } from './records.ts';
import { failOnUncaught } from './uncaught.ts';

const self = 2n;
const info = localPeerInfo('http://127.0.0.1:2380');
const identity = { clusterId: 7n, boot: 2, token: 5n };
const hello = { member: 1n, target: self, purpose: 'messages', ...identity, ...info };
const local = {
  ...identity,
  self,
  info,
  dataFormat: 2,
  isMember: (member) => member <= 3n,
  highestBoot: () => 2,
  compareBoot: (_member, boot) => ['older', 'older', 'same'][boot] ?? 'new',
  connectedBoot: (member) => (member === 3n ? { ...identity, address: '127.0.0.1:1' } : undefined),
};

export function fuzz(input: Buffer): Promise<void> {
  return failOnUncaught(async () => {
    const [mode = 0] = input;
    const bytes = Buffer.concat(splitRecords(input.subarray(1)).map(encodeFrame));
    const socket = new MemorySocket();
    const channel = new Channel(socket);
    channel.onRoundTrip = (ms) => assert(ms >= 0 && ms <= performance.now(), `impossible round-trip time: ${ms} ms`);
    if (mode % 2 === 0) channel.establish(defaultTimings);
    channel.consume((frame) => decoders[frame.type]?.(frame));
    const readBytes = mode >> 1 || bytes.length;
    for (let offset = 0; offset < bytes.length; offset += readBytes) {
      socket.push(bytes.subarray(offset, offset + readBytes));
    }
    await nextTurn();
    channel.destroy('end of input');
  });
}

function encodeFrame(record: Buffer): Buffer {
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
    checkDialer(received, local);
    checkAcceptor(received, { ...hello, member: self, target: 1n }, local);
    if (isPeerUrl(received.url)) peerUrlHost(received.url);
  },
  message({ body, owned }) {
    const decoded = decodePeerMessage(body, owned);
    if (!decoded.ok) return;
    const { message } = decoded;
    assert.deepEqual(decodePeerMessage(encodePeerMessage(message), true), decoded);
    validateMessage(message, self);
    if (message.type === 'forwardCommands') runToCompletion(decodeForwarded(message.commands));
    if (message.type === 'append') for (const { payload } of message.entries) runToCompletion(decodePayload(payload));
  },
  snapshotHead({ body }) {
    const header = snapshot.readSnapshotHeader(body);
    if (header !== undefined) validateSnapshotHeader(header, self);
  },
  snapshotChunk: ({ body, owned }) => snapshot.readSnapshotRecords(body, owned),
  snapshotPack: ({ body, owned }) => unpackRecords(snapshot.readSnapshotPacks(body, owned) ?? []),
  snapshotEnd: ({ body }) => snapshot.readSnapshotEnd(body),
  refusal: ({ body }) => readRejection(body),
  askAnswer: ({ body }) => readBootQueryResponse(body),
  marks: ({ body }) => readSecrets(new ByteReader(body)),
};

const envelope = { from: 1n, to: self, term: 1 };
const configuration = { voters: [1n, self], learners: [3n] };

export function seeds(): Buffer[] {
  const record = (type, write, value) =>
    Buffer.concat(new FrameWriter().frame(type, (writer) => write(writer, value)).pieces).subarray(typeOffset);
  const raw = (type, bytes) => record(type, (writer) => writer.raw(Buffer.from(bytes)));
  const backend = recordsWithValues([3, 20]);
  return [
    ...seedMessages().map((message) => record('message', writePeerMessage, message)),
    record('hello', writeHello, hello),
    record('refusal', writeRejection, newRejection('notReady', 'starting')),
    record('askAnswer', writeBootQueryResponse, { knownBoot: 1 }),
    record('snapshotHead', snapshot.writeSnapshotHeader, { ...envelope, meta: { index: 9, term: 1, configuration } }),
    record('snapshotChunk', snapshot.writeSnapshotRecords, [backend.meta]),
    record('snapshotEnd', snapshot.writeSnapshotEnd, 3),
    raw('snapshotPack', encodePack(backend.versions)),
    raw('marks', Buffer.alloc(24, 1)),
    joinRecords(raw('ping', Buffer.alloc(8)), raw('pong', Buffer.alloc(8))),
    joinRecords(raw('part', [1, 0, 0, 0, 9]), raw('part', [0, 0, 0, 0, 3])),
  ].map((records) => Buffer.concat([Buffer.of(0), records]));
}

function seedMessages() {
  const prng = new Prng(1, 'peer seeds');
  const machine = new StateMachine();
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
    ...messageTypes.map((type) => anyMessageOfType(prng, type, 1n, self)),
    ...commands.map((command) => ({ type: 'forwardCommands', ...envelope, boot: 1, batch: 1, commands: [command] })),
    append('commands', packCommands(commands.slice(0, 2))),
    append(
      'configuration',
      encodeMembership({ configuration, members, change: { number: 2, autoPromote: [3n], origin } }),
    ),
  ];
}
