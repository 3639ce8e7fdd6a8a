/**
 * Impersonation scenarios that need no test runner. They pass on correct code, and report S9 under a planted bug
 * (`test/mutants`).
 */
import { connect, createServer, type Socket } from 'node:net';
import { until as poll } from '../../../cluster/launcher/poll.ts';
import { type Hello, localPeerInfo, writeHello } from '../../../src/transport/peer/handshake/hello.ts';
import { newRejection, type RejectionEvent, writeRejection } from '../../../src/transport/peer/handshake/rejection.ts';
import type { SecretMap } from '../../../src/transport/peer/handshake/secrets.ts';
import { Peers } from '../../../src/transport/peer/peers.ts';
import { defaultTimings } from '../../../src/transport/peer/timings.ts';
import { FrameWriter } from '../../../src/transport/peer/wire/frame.ts';
import { fail } from '../../sim/checks/fail.ts';

const ids = { clusterId: 5n, member: 1n, target: 2n } as const;
const limitMs = 5_000;

/** Creates member 2, which knows member 1's secret, and collects its recorded boots and rejections. */
function member2(url: string) {
  const known: SecretMap = new Map([
    [2n, 'b'.repeat(32)],
    [1n, 'a'.repeat(32)],
  ]);
  const recorded: number[] = [];
  const rejections: RejectionEvent[] = [];
  const peers = new Peers({
    getAddresses: () => [],
    clusterId: ids.clusterId,
    member: 2n,
    peers: [{ member: 1n, url }],
    knownBoots: {
      highestBoot: () => 3,
      check: (_, boot) => (boot > 3 ? 'new' : boot === 3 ? 'same' : 'older'),
      record: (_, boot) => Promise.resolve(void recorded.push(boot)),
    },
    secrets: () => ({ known, learn: () => Promise.resolve() }),
    isNew: false,
    snapshots: {
      begin: () => undefined,
      chunk: () => Promise.resolve(),
      end: () => Promise.resolve(),
      settled: () => Promise.resolve(),
      abort: () => undefined,
    },
    events: {
      onMessage: () => undefined,
      onLinkLost: () => undefined,
      onRejected: (one) => void rejections.push(one),
    },
    timings: { ...defaultTimings, logIntervalMs: 0 },
  });
  return { peers, recorded, rejections };
}

function frame(...[type, fill]: Parameters<FrameWriter['frame']>): Buffer {
  return Buffer.concat(new FrameWriter().frame(type, fill)?.pieces ?? []);
}

const until = (condition: () => boolean) => poll(condition, String(condition), limitMs);

/** An impostor at an absent member's address claims that this member was removed. */
export async function forgedRemoval(): Promise<void> {
  const response = frame('refusal', (writer) => writeRejection(writer, newRejection('removed', 'you are out')));
  const server = createServer((socket: Socket) => {
    socket.on('error', () => undefined);
    socket.once('data', () => socket.end(response));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { peers, rejections } = member2(`http://127.0.0.1:${(server.address() as { port: number }).port}`);
  try {
    peers.start(5);
    await until(() => rejections.length > 0);
    if (rejections.some(({ fatal }) => fatal)) fail('S9', 'an unauthenticated rejection stops this member');
  } finally {
    await peers.close();
    server.close();
  }
}

/** An impostor connects as an absent member and claims boot 1,000,000. */
export async function forgedBoot(): Promise<void> {
  const { peers, recorded, rejections } = member2('http://127.0.0.1:1');
  const hello: Hello = {
    ...ids,
    boot: 1_000_000,
    token: 1n,
    purpose: 'messages',
    ...localPeerInfo(),
  };
  let socket: Socket | undefined;
  try {
    const port = await peers.listen('127.0.0.1', 0);
    peers.start(5);
    socket = connect({ host: '127.0.0.1', port });
    socket.on('error', () => undefined);
    socket.write(frame('hello', (writer) => writeHello(writer, hello)));
    await until(() => recorded.length > 0 || rejections.some(({ rejectedSide }) => rejectedSide === 'them'));
    if (recorded.length > 0) fail('S9', `the forged boot ${recorded[0]} was recorded, which locks out the real member`);
  } finally {
    socket?.destroy();
    await peers.close();
  }
}
