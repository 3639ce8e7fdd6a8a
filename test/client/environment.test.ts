/** Which cluster a client uses, given its options and the environment. */
import { expect, test } from 'vitest';
import { resolveOptions } from '../../src/client/options.ts';

const chaos = { LEASEHOLD_CHAOS_ENDPOINTS: '127.0.0.1:1,127.0.0.1:2' };
const supplied = ['127.0.0.1:1', '127.0.0.1:2'];

test('LEASEHOLD_ENDPOINTS is the default, after the options and LEASEHOLD_CLUSTER_FILE', () => {
  const env = { LEASEHOLD_ENDPOINTS: '127.0.0.1:1, 127.0.0.1:2' };
  expect(resolveOptions(undefined, env).endpoints).toEqual(supplied);
  expect(resolveOptions({ endpoints: ['127.0.0.1:3'] }, env).endpoints).toEqual(['127.0.0.1:3']);
  expect(() => resolveOptions({ clusterFile: 'absent.json' }, env)).toThrow('absent.json');
  expect(() => resolveOptions({}, { ...env, LEASEHOLD_CLUSTER_FILE: 'absent.json' })).toThrow('absent.json');
});

test("a temporary cluster's endpoints precede all other variables, but not the options", () => {
  const env = { LEASEHOLD_TEMPORARY_ENDPOINTS: supplied.join(), LEASEHOLD_CLUSTER_FILE: 'absent.json' };
  expect(resolveOptions(undefined, env).endpoints).toEqual(supplied);
  expect(resolveOptions({ endpoints: ['127.0.0.1:3'] }, env).endpoints).toEqual(['127.0.0.1:3']);
  expect(() => resolveOptions({ clusterFile: 'named.json' }, env)).toThrow('named.json');
});

test.each([
  ['no options', undefined, {}],
  ['variables from .env', {}, { LEASEHOLD_CLUSTER_FILE: 'absent.json', LEASEHOLD_ENDPOINTS: '127.0.0.1:3' }],
  ['a cluster file in the code', { clusterFile: 'absent.json' }, {}],
  ['endpoints in the code', { endpoints: ['https://127.0.0.1:3'], tls: {}, auth: { token: 't' }, discover: true }, {}],
])('a chaos test replaces the cluster of a client with %s', (_, options, env) => {
  const { thread, ...resolved } = resolveOptions(options && { ...options, maxBlocked: '9s' }, { ...env, ...chaos });
  const expected = { endpoints: supplied, secure: false, auth: undefined, discover: false, endpointsFile: undefined };
  expect(resolved).toMatchObject(expected);
  if (options) expect(thread).toMatchObject({ fixedOptions: { endpoints: supplied }, fileOptions: undefined });
});

test('in a chaos test, a client may choose among the supplied endpoints', () => {
  expect(resolveOptions({ endpoints: ['http://127.0.0.1:2', '127.0.0.1:3'] }, chaos).endpoints).toEqual([supplied[1]]);
});

test('`tls: true` means `tls: {}` in the thread of maxBlocked too', () => {
  const { thread } = resolveOptions({ endpoints: ['127.0.0.1:3'], tls: true as never, maxBlocked: '9s' }, {});
  expect(thread?.fixedOptions.tls).toEqual({});
});
