import { expect, test } from 'vitest';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import type { CallContext } from '../../../../src/server/api/call-context.ts';
import { instrument } from '../../../../src/server/api/interceptors/metrics.ts';
import type { BidiStream, Incoming, Outgoing } from '../../../../src/transport/rpc/service.ts';
import { fakeApi } from '../fake-api.ts';

const name = '/etcdserverpb.Lease/LeaseKeepAlive';

test.each([
  ['accepts', () => true, 1],
  ['rejects', () => false, 0],
  ['does not support', undefined, 0],
])('a short message that the transport %s counts only if it is sent', async (_what, trySend, count) => {
  const api = fakeApi();
  const taken: unknown[] = [];
  const call: BidiStream = (_incoming, outgoing) =>
    taken.push(outgoing.trySend?.(new DataView(new ArrayBuffer(12)), 12));
  const method = instrument({ [name]: { kind: 'bidi', call } }, api)[name]?.call as BidiStream;
  const ctx: CallContext = {
    peer: '',
    metadata: new Map(),
    signal: new AbortController().signal,
    timeoutMs: undefined,
  };
  method({} as Incoming, { trySend } as unknown as Outgoing, ctx);
  expect(taken).toEqual([count === 1]);
  const { text } = await api.metrics.page(new Scheduler());
  expect(text).toMatch(new RegExp(`^grpc_server_msg_sent_total\\{grpc_method="LeaseKeepAlive".* ${count}$`, 'm'));
  expect(text).toContain(`\netcd_network_client_grpc_sent_bytes_total ${7 * count}\n`);
});
