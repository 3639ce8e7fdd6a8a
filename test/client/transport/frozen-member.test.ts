/** Tests member selection when one member keeps its connection open but no longer responds. */
import { expect, onTestFinished, test } from 'vitest';
import { systemClock } from '../../../src/client/clock.ts';
import { grpcCodes } from '../../../src/client/errors.ts';
import { Balancer } from '../../../src/client/transport/balancer.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import { StubMember } from './stub-member.ts';

/** Opens two connections to a server, then stalls the first. */
async function connect() {
  const server = await StubMember.start(() => {});
  const proxy = new TcpProxy({ host: '127.0.0.1', port: Number(server.endpoint.split(':')[1]) });
  const balancer = new Balancer(
    [`127.0.0.1:${await proxy.listen()}`, server.endpoint],
    grpcConnect({ pingMs: 60_000 }),
    systemClock,
  );
  onTestFinished(async () => {
    balancer.close();
    server.stop();
    await proxy.close();
  });
  for (const channel of balancer.channels) await channel.ready(20_000);
  proxy.stall();
  const [frozen, running] = balancer.channels;
  return { balancer, frozen, running };
}

test('a member that has just returned an error is chosen before a frozen one', async () => {
  const { balancer, running } = await connect();
  balancer.reportFailure(running);
  expect((await balancer.choose({ timeoutMs: 20_000 })).endpoint).toBe(running.endpoint);
});

test('waiting for a frozen member ends at the timeout or when cancelled', async () => {
  const { frozen } = await connect();
  await expect(frozen.ready(50)).rejects.toMatchObject({
    message: `no response from ${frozen.endpoint} in time`,
    sent: false,
  });
  await expect(frozen.ready(60_000, AbortSignal.timeout(10))).rejects.toMatchObject({
    grpcCode: grpcCodes.cancelled,
    sent: false,
  });
});
