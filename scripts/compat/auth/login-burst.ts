/** Many services, each with its own user, log in at once from one address while a lease is being renewed. */
import { setTimeout as pause } from 'node:timers/promises';
import { Probe } from '../../../test/support/rpc-probe.ts';
import { password } from '../credentials.ts';
import type { Admin } from './cluster.ts';

export interface LoginBurst {
  /** The errors of refused logins. */
  readonly errors: readonly string[];
  readonly seconds: number;
  /** Renewal latencies in ascending order, before the logins and during them. */
  readonly idleMs: readonly number[];
  readonly burstMs: readonly number[];
}

export async function loginBurst(admin: Admin, count: number): Promise<LoginBurst> {
  const token = await admin.login('root');
  const names = Array.from({ length: count }, (_, i) => `service-${i}`);
  for (let i = 0; i < count; i += 8) {
    await Promise.all(names.slice(i, i + 8).map((name) => admin.post('auth/user/add', { name, password }, token)));
  }
  const { ID } = await admin.post('lease/grant', { TTL: 60 }, token);
  const stream = new Probe('/etcdserverpb.Lease/LeaseKeepAlive', {
    transport: 'gRPC',
    endpoint: admin.endpoint,
    token,
  });
  try {
    await stream.send({ ID }).next();
    const idleMs = await renewUntil(pause(3_000), stream, ID);
    const startMs = performance.now();
    const logins = Promise.allSettled(names.map((name) => admin.login(name)));
    const burstMs = await renewUntil(logins, stream, ID);
    const errors = (await logins).flatMap((login) => (login.status === 'rejected' ? [String(login.reason)] : []));
    return { errors, seconds: (performance.now() - startMs) / 1_000, idleMs, burstMs };
  } finally {
    stream.close();
  }
}

async function renewUntil(end: Promise<unknown>, stream: Probe, ID: unknown): Promise<number[]> {
  const latencies: number[] = [];
  do {
    const startMs = performance.now();
    const { outcome, message } = await stream.send({ ID }).next();
    if (message?.['TTL'] === undefined) throw new Error(`the lease was not renewed: ${outcome}`);
    latencies.push(performance.now() - startMs);
  } while ((await Promise.race([end, pause(20, 'again')])) === 'again');
  return latencies.sort((a, b) => a - b);
}
