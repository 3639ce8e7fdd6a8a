/** The columns of the token table: calls that start before an event and continue after it. */

import { until } from '../../../cluster/launcher/poll.ts';
import type { Probe, ProbeResponse } from '../../../test/support/rpc-probe.ts';
import { base64 } from '../gateway.ts';
import { type Admin, keysUnder } from './cluster.ts';

/** The fixture for one cell of the table. */
export interface CallFixture {
  readonly admin: Admin;
  readonly probe: Probe;
  /** The name of a lock or an election. */
  readonly name: string;
  /** The base64 of an existing key that holds this lock. It is attached to `lease`. */
  readonly key: string;
  readonly lease: unknown;
}

type Step = (fixture: CallFixture) => Promise<ProbeResponse>;

interface Call {
  readonly method: string;
  readonly start: Step;
  readonly resume: Step;
}

const put: Step = ({ probe, key }) => probe.send({ key }).next();
const renew: Step = ({ probe, lease }) => probe.send({ ID: lease }).next();
const createWatcher: Step = ({ probe, key }) => probe.send({ create_request: { key } }).next();
const observe: Step = ({ probe, name }) => probe.send({ name: base64(name) }).next();

const receiveChange: Step = async ({ admin, probe, key }) => {
  await admin.call('kv/put', { key, value: base64('changed'), ignore_lease: true });
  return await probe.next();
};

const waitForLock: Step = async ({ admin, probe, name, lease }) => {
  probe.send({ name: base64(name), lease });
  return await until(
    async () => {
      if (probe.hasResponse) return await probe.next();
      return (await admin.call('kv/range', keysUnder(name)).catch(() => undefined))?.['count'] === '2'
        ? { outcome: 'ok' }
        : undefined;
    },
    'the lock request is queued or refused',
    60_000,
    100,
  );
};

const acquireLock: Step = async ({ admin, probe, key }) => {
  await admin.call('kv/deleterange', { key });
  return await probe.next();
};

export const calls = {
  unary: { method: '/etcdserverpb.KV/Put', start: put, resume: put },
  watch: { method: '/etcdserverpb.Watch/Watch', start: createWatcher, resume: receiveChange },
  /** A second watcher on an open stream; gRPC only. */
  addWatcher: { method: '/etcdserverpb.Watch/Watch', start: createWatcher, resume: createWatcher },
  /** Over JSON, each renewal is a call of its own. */
  keepAlive: { method: '/etcdserverpb.Lease/LeaseKeepAlive', start: renew, resume: renew },
  lock: { method: '/v3lockpb.Lock/Lock', start: waitForLock, resume: acquireLock },
  observe: { method: '/v3electionpb.Election/Observe', start: observe, resume: receiveChange },
} as const satisfies Record<string, Call>;

export type CallName = keyof typeof calls;
