/**
 * Compares permission ranges with plain key sets and with the model. The COUNT variable sets the number of random
 * checks.
 */
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import {
  containsInterval,
  isValidPermissionRange,
  mergeIntervals,
  permittedRanges,
} from '../../../../src/core/store/mvcc/intervals.ts';
import { toInterval } from '../../../../src/core/store/mvcc/key-index.ts';
import { bytes } from '../support/commands.ts';
import { isWithin } from './auth-model.ts';
import { PlainKeys } from './plain-keys.ts';

const count = Number(process.env['COUNT'] ?? 30_000);
const ends = ['\0', 'a', '\0\0', '\0a', 'a\0', 'aa', 'a\0\0', 'a\0a', 'aa\0', 'aaa', 'aaaa', 'ab', 'b', 'ba'];
const plain = new PlainKeys(ends);
const randomKey = (prng: Prng): string => prng.pick(ends);
const randomEnd = (prng: Prng): string => (prng.chance(0.5) ? prng.pick(['', '', '\0']) : prng.pick(ends));

describe('ranges', () => {
  it('contain an interval exactly if the union of their key sets does', () => {
    const prng = new Prng(1, 'ranges');
    for (let done = 0; done < count; done += 30) {
      const permissions = Array.from({ length: prng.below(5) }, () => [randomKey(prng), randomEnd(prng)] as const);
      const union = mergeIntervals(permissions.map(([key, end]) => toInterval(key, end)));
      const keys = new Set(permissions.flatMap(([key, end]) => plain.of(key, end)));
      for (let at = 1; at < union.length; at++) expect((union[at - 1]?.to ?? '') < (union[at]?.from ?? '')).toBe(true);
      for (let i = 0; i < 30; i++) {
        const [key, end] = [randomKey(prng), randomEnd(prng)];
        const results = [containsInterval(union, toInterval(key, end)), isWithin([key, end], permissions)];
        const expected = plain.containsRange(keys, key, end);
        if (results.some((each) => each !== expected)) {
          throw new Error(`${results}, must be ${expected}: ${JSON.stringify({ permissions, key, end })}`);
        }
      }
    }
  });

  it('include only permissions with the requested access', () => {
    const permission = (key: string, access: 'read' | 'write' | 'readWrite') => ({
      key: bytes(key),
      rangeEnd: bytes(''),
      access,
    });
    const permissions = [permission('a', 'read'), permission('b', 'write'), permission('c', 'readWrite')];
    expect(permittedRanges(permissions, 'read').map(({ from }) => from)).toEqual(['a', 'c']);
    expect(permittedRanges(permissions, 'write').map(({ from }) => from)).toEqual(['b', 'c']);
  });

  it('are valid only with a non-empty key and range', () => {
    expect(isValidPermissionRange('', '\0')).toBe(false);
    expect(isValidPermissionRange('b', 'a')).toBe(false);
    expect(isValidPermissionRange('b', 'b')).toBe(false);
    expect(isValidPermissionRange('b', '\0')).toBe(true);
    expect(isValidPermissionRange('b', '')).toBe(true);
  });
});
