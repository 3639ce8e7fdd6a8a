/** A fake member that completes the handshake, answers nothing else, and records the frames that it receives. */
import { createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import { peerFrameBytesMax } from '../../../src/base/limits.ts';
import { type Hello, readHello } from '../../../src/transport/peer/handshake/hello.ts';
import { computeProof } from '../../../src/transport/peer/handshake/secrets.ts';
import { type Frame, FrameParser } from '../../../src/transport/peer/wire/frame.ts';
import { testSecret } from './member.ts';
import { encodeHello } from './raw.ts';

/** It is boot 3 of the member that was dialed, unless `overrides` say otherwise. */
export async function startSilentMember(
  overrides: Partial<Hello> = {},
): Promise<{ readonly frames: Frame[]; readonly url: string }> {
  const frames: Frame[] = [];
  const server = createServer((socket: Socket) => {
    const parser = new FrameParser(peerFrameBytesMax);
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => {
      parser.push(chunk);
      for (let frame = parser.next(); frame !== undefined && typeof frame !== 'string'; frame = parser.next()) {
        const hello = frame.type === 'hello' ? readHello(frame.body) : undefined;
        if (hello === undefined) frames.push(frame);
        else if ('purpose' in hello) {
          const { member, target, purpose } = hello;
          const proof = computeProof(testSecret(target), hello);
          socket.write(encodeHello({ member: target, target: member, boot: 3, purpose, proof, ...overrides }));
        }
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const { port } = server.address() as { port: number };
  return { frames, url: `http://127.0.0.1:${port}` };
}
