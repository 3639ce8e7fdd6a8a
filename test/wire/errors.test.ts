/** Errors that are answers. */
import { expect, test } from 'vitest';
import { rpcError, UnavailableError } from '../../src/wire/errors.ts';

test('they have no stack, which would be most of the time of a refusal, and other errors keep theirs', () => {
  const hasStack = ({ stack = '' }: Error): boolean => stack.includes('\n');
  expect([new UnavailableError('timedOut'), rpcError('noLeader'), new Error('a bug')].map(hasStack)).toEqual([
    false,
    false,
    true,
  ]);
});
