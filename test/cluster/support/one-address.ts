/** A TCP balancer without health checks, and clients that reach members through it. */
import { once } from 'node:events';
import { type Agent, request } from 'node:http';
import { type AddressInfo, connect, createServer } from 'node:net';
import * as grpc from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import { WireClient } from '../../server/api/wire-client.ts';
import { TestClient } from './helpers.ts';

/** Gives each new connection to the next of `members`. */
export async function startBalancer(members: readonly { readonly clientPort: number }[]) {
  let connections = 0;
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: members[connections++ % members.length].clientPort, host: '127.0.0.1', noDelay: true });
    near.on('error', () => far.destroy()).pipe(far);
    far.on('error', () => near.destroy()).pipe(near);
    onTestFinished(() => void near.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`, connections: () => connections };
}

/** A gRPC client that changes its connection only when the server says so, like those of etcd. */
export function plainClient(endpoint: string): TestClient {
  const channel = new grpc.Client(endpoint, grpc.credentials.createInsecure(), { 'grpc.use_local_subchannel_pool': 1 });
  onTestFinished(() => channel.close());
  return new TestClient(new WireClient(channel));
}

export function readAsJson(endpoint: string, agent: Agent): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request(`http://${endpoint}/v3/kv/range`, { method: 'POST', agent }, (response) => {
      response.resume().on('end', () => resolve(response.statusCode));
    })
      .on('error', reject)
      .end('{"key":"YQ=="}');
  });
}
