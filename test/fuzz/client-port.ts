/** The real protocol servers and services of a client port, on a member and sockets in memory. */
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Logins } from '../../src/server/api/auth/logins.ts';
import { createProtocolServers } from '../../src/server/api/gateway/client-port.ts';
import { Metrics } from '../../src/server/metrics/metrics.ts';
import { FakeMember } from '../server/api/fake-member.ts';
import { createUploadAccount } from '../support/upload-account.ts';
import { MemorySocket } from './memory-socket.ts';
import { failOnUncaught } from './uncaught.ts';

/** Creating the services costs as much as many inputs, so inputs share them until the state has grown. */
const commandsPerMember = 500;
const metrics = new Metrics();
const bugs: unknown[] = [];
let member: FakeMember;
let servers: ReturnType<typeof createProtocolServers> | undefined;

/** The limits are small enough for a short input to reach. */
function currentServers() {
  if (servers !== undefined && member.proposed.length < commandsPerMember) return servers;
  servers?.http2.close();
  member = new FakeMember();
  const logins = new Logins(member, { tokenTtlMs: 1_000, bcryptCost: 4 });
  const limits = { streamsPerConnection: 8, streamBufferBytes: 512, keepAlivesPerStream: 2 };
  servers = createProtocolServers({ member, metrics, logins, onBug: (error) => bugs.push(error), ...limits });
  return servers;
}

/**
 * Sends one chunk per event loop iteration, disconnects, and returns the output. Throws any error that would have
 * crashed a member.
 */
export async function runConnection(protocol: 'http1' | 'http2', chunks: readonly Buffer[]): Promise<Buffer> {
  const server = currentServers()[protocol];
  const socket = new MemorySocket();
  socket.on('error', () => socket.destroy());
  let bufferedBytes = () => 0;
  const uploads = createUploadAccount(4_096);
  await failOnUncaught(async () => {
    server.serve({
      socket,
      setTimeout() {},
      onTimeout() {},
      trackBufferedBytes: (count) => (bufferedBytes = count),
      tryReserve: (bytes) => bufferedBytes() + bytes < 500_000,
      full: false,
      uploads,
    });
    for (const chunk of chunks) {
      if (socket.destroyed) break;
      socket.push(chunk);
      await nextTurn();
    }
    await nextTurn();
    socket.destroy();
    await nextTurn();
  });
  if (bugs.length > 0) throw bugs.splice(0)[0];
  assert.equal(uploads.budget.evictableBytes, 0, 'a closed connection still holds incomplete requests');
  if (protocol === 'http2') {
    assert.deepEqual([server.streamLimit.used, bufferedBytes()], [0, 0], 'a closed connection still holds resources');
  }
  return Buffer.concat(socket.output);
}
