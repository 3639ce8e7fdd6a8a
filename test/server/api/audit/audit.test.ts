/** Which requests of clients other than the library leave an audit line, and the bound on refusals. */
import { expect, onTestFinished, test } from 'vitest';
import { administrativeKey } from '../../../../src/proto/administrative.ts';
import { acts } from '../../../../src/server/api/audit/acts.ts';
import { AuditLog } from '../../../../src/server/api/audit/log.ts';
import { rpcTraits } from '../../../../src/server/api/rpc-traits.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { probeOnce } from '../../../support/rpc-probe.ts';
import { Fixture } from '../wire-client.ts';

function createLog() {
  const state = { lines: [], nowMs: 0 };
  const audit = new AuditLog({ info: (msg, fields) => state.lines.push({ msg, ...fields }) }, () => state.nowMs);
  return Object.assign(state, { audit });
}

test('every method that needs root is audited, unless it only reads', () => {
  const unaudited = [...rpcTraits].filter(([name, { access }]) => access === 'root' && acts[name] === undefined);
  expect(unaudited.map(([name]) => name.split('/').at(-1))).toEqual([
    'Hash',
    'HashKV',
    'Downgrade',
    'UserList',
    'RoleList',
  ]);
});

test('a revoke is logged if it deletes keys and comes from another connection than the grant', async () => {
  const { lines, audit } = createLog();
  const fixture = await Fixture.start({ audit });
  onTestFinished(() => fixture.stop());
  const call = (transport, method, request) =>
    probeOnce(`/etcdserverpb.${method}`, request, { transport, endpoint: `127.0.0.1:${fixture.port}` });
  for (const ID of [1, 2, 3]) await call('gRPC', 'Lease/LeaseGrant', { ID, TTL: 60 });
  for (const lease of [1, 2]) await call('gRPC', 'KV/Put', { key: btoa(`job/${lease}`), lease });
  await call('gRPC', 'Lease/LeaseRevoke', { ID: 1 });
  for (const ID of [2, 3, 4]) await call('JSON', 'Lease/LeaseRevoke', { ID });
  expect(lines).toMatchObject([{ msg: 'lease revoke', lease: 2n, key: 'job/2' }]);
});

test('a range deletion is logged if it has the key of a lock', async () => {
  const { lines, audit } = createLog();
  const fixture = await Fixture.start({ audit });
  onTestFinished(() => fixture.stop());
  const call = (method, request) =>
    probeOnce(`/etcdserverpb.${method}`, request, { transport: 'gRPC', endpoint: `127.0.0.1:${fixture.port}` });
  await call('Lease/LeaseGrant', { ID: 1, TTL: 60 });
  for (const key of ['cache/2', 'job/1']) await call('KV/Put', { key: btoa(key), lease: 1 });
  for (const name of ['cache', 'job']) {
    await call('KV/DeleteRange', { key: btoa(`${name}/`), rangeEnd: btoa(`${name}0`) });
  }
  expect(lines).toMatchObject([{ msg: 'del', key: 'job/', rangeEnd: 'job0' }]);
});

test('refusals are logged at a bounded rate, and the omitted ones are counted', () => {
  const log = createLog();
  const refuse = (host) => log.audit.refusal('/Put', 'not_permitted', { peer: `10.0.0.${host}:${log.nowMs}` });
  for (; log.nowMs < 60_000; log.nowMs += 60) refuse(log.nowMs % 250);
  expect(log.lines).toHaveLength(20);
  refuse(1);
  expect(log.lines.reduce((sum, { omittedBefore }) => sum + 1 + omittedBefore, 0)).toBe(1_001);
});

test('a long name is cut, and marked', () => {
  const { lines, audit } = createLog();
  audit.act('unlock', { lock: 'a'.repeat(256), key: 'a'.repeat(257) }, { peer: '10.0.0.1:1' });
  expect(lines).toMatchObject([{ lock: 'a'.repeat(256), key: `${'a'.repeat(256)}…` }]);
});

test('the logged range of a deletion of single keys includes the last one', () => {
  const success = ['a', 'b'].map((key) => ({ requestDeleteRange: { key: Buffer.from(key) } }));
  const request = wire.TxnRequest.encode({ success: [{ requestTxn: { success } }] });
  const act = acts['/etcdserverpb.KV/Txn'](request, { metadata: new Map([[administrativeKey, 'true']]) });
  expect(act).toMatchObject({ action: 'del', object: { key: 'a', rangeEnd: 'b\0' } });
});
