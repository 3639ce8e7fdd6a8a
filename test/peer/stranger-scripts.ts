/**
 * A stranger's word in scripts that need no test runner: clean here, and a planted bug makes them fail under the name of S9
 * (`test/mutants`).
 */
import { connect, createServer, type Socket } from 'node:net';
import { until as poll } from '../../cluster/poll.ts';
import { FrameWriter } from '../../src/peer/frame.ts';
import { type Hello, ownFacts, writeHello } from '../../src/peer/hello.ts';
import type { MarkBook } from '../../src/peer/marks.ts';
import { Peers } from '../../src/peer/peers.ts';
import type { PeerRefused } from '../../src/peer/refusal.ts';
import { refusal, writeRefusal } from '../../src/peer/refusal.ts';
import { defaultTimings } from '../../src/peer/timings.ts';
import { fail } from '../sim/checks/fail.ts';

const ids = { clusterId: 5n, member: 1n, target: 2n } as const;
const limitMs = 5_000;

/** Member 2, which has met 1. What it notes and is refused stands in the lists. */
function member2(url: string) {
  const known: MarkBook = new Map([
    [2n, 'b'.repeat(32)],
    [1n, 'a'.repeat(32)],
  ]);
  const noted: number[] = [];
  const refused: PeerRefused[] = [];
  const peers = new Peers({
    clusterId: ids.clusterId,
    member: 2n,
    peers: [{ member: 1n, url }],
    knownBoots: { seen: () => 3, note: (_, boot) => Promise.resolve(void noted.push(boot)) },
    marks: () => ({ known, learn: () => Promise.resolve() }),
    fresh: () => false,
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
      onRefused: (one) => void refused.push(one),
    },
    timings: { ...defaultTimings, newsMs: 0 },
  });
  return { peers, noted, refused };
}

function frame(...[type, fill]: Parameters<FrameWriter['frame']>): Buffer {
  return Buffer.concat(new FrameWriter().frame(type, fill)?.pieces ?? []);
}

const until = (holds: () => boolean) => poll(holds, String(holds), limitMs);

/** Whoever listens at the address of an absent member says that we were removed. */
export async function saysRemoved(): Promise<void> {
  const told = frame('refusal', (writer) => writeRefusal(writer, refusal('removed', 'you are out')));
  const server = createServer((socket: Socket) => {
    socket.on('error', () => undefined);
    socket.once('data', () => socket.end(told));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { peers, refused } = member2(`http://127.0.0.1:${(server.address() as { port: number }).port}`);
  try {
    peers.start(5);
    await until(() => refused.length > 0);
    if (refused.some(({ fatal }) => fatal)) fail('S9', 'a stranger says that this member was removed, and it stops');
  } finally {
    await peers.close();
    server.close();
  }
}

/** Whoever connects in the name of an absent member says that it is in its start 1,000,000. */
export async function saysNewer(): Promise<void> {
  const { peers, noted, refused } = member2('http://127.0.0.1:1');
  const hello: Hello = { ...ids, protocol: 2, boot: 1_000_000, token: 1n, purpose: 'messages', ...ownFacts(1, '') };
  let socket: Socket | undefined;
  try {
    const port = await peers.listen('127.0.0.1', 0);
    peers.start(5);
    socket = connect({ host: '127.0.0.1', port });
    socket.on('error', () => undefined);
    socket.write(frame('hello', (writer) => writeHello(writer, hello)));
    await until(() => noted.length > 0 || refused.some(({ who }) => who === 'them'));
    if (noted.length > 0)
      fail('S9', `a stranger has start ${noted[0]} of a member noted, which is then refused itself`);
  } finally {
    socket?.destroy();
    await peers.close();
  }
}
