/** Tests the error classes that become gRPC statuses. */
import { expect, test } from 'vitest';
import { rpcError, UnavailableError } from '../../../../src/server/api/wire/errors.ts';

test('RPC errors skip the expensive stack trace, and other errors keep theirs', () => {
  const hasStack = ({ stack = '' }: Error): boolean => stack.includes('\n');
  expect([new UnavailableError('timedOut'), rpcError('noLeader'), new Error('a bug')].map(hasStack)).toEqual([
    false,
    false,
    true,
  ]);
});
