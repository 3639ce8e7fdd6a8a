/**
 * Renews leases over a raw keep-alive stream to a single member, like a client that does not know that the member is
 * partitioned. Responses for a lease arrive in request order.
 */
import { setTimeout as pause } from 'node:timers/promises';
import * as grpc from '@grpc/grpc-js';
import { toBigInt, toInt64 } from '../../src/server/api/wire/int64.ts';
import { wire } from '../../src/server/api/wire/messages.ts';
import { nowMs } from './now.ts';

const identity = (bytes: Uint8Array): Buffer => Buffer.from(bytes);

/** Renews `ids` every 200 ms for `durationMs`. Calls `onRenewed` for each success, with its request's send time. */
export async function renewDirectly(
  endpoint: string,
  ids: readonly string[],
  durationMs: number,
  onRenewed: (id: string, sentMs: number, ttlSeconds: number) => void,
): Promise<void> {
  const client = new grpc.Client(endpoint, grpc.credentials.createInsecure());
  const endMs = nowMs() + durationMs;
  try {
    while (nowMs() < endMs) {
      const sent = new Map<string, number[]>(ids.map((id) => [id, []]));
      let broken = false;
      const stream = client.makeBidiStreamRequest(
        '/etcdserverpb.Lease/LeaseKeepAlive',
        identity,
        (bytes: Buffer) => bytes,
      );
      stream.on('error', () => {
        broken = true;
      });
      stream.on('data', (bytes: Buffer) => {
        const response = wire.LeaseKeepAliveResponse.decode(bytes);
        const id = toBigInt(response.ID).toString();
        const sentMs = sent.get(id)?.shift();
        if (sentMs !== undefined && Number(response.TTL) > 0) onRenewed(id, sentMs, Number(response.TTL));
      });
      while (!broken && nowMs() < endMs) {
        for (const id of ids) {
          sent.get(id)?.push(nowMs());
          stream.write(wire.LeaseKeepAliveRequest.encode({ ID: toInt64(BigInt(id)) }));
        }
        await pause(200);
      }
      stream.cancel();
      await pause(50);
    }
  } finally {
    client.close();
  }
}
