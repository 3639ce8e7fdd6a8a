import { describe, expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import type { BackendRecord } from '../../../src/core/store/backend.ts';
import { MemoryBackend } from '../../../src/storage/format/memory-backend.ts';
import { type BackendHarness, backendContract } from './backend-contract.ts';
import { flipRecordBit } from './backend-faults.ts';

backendContract('memory', async (): Promise<BackendHarness> => {
  let backend = new MemoryBackend();
  let failure: Error | undefined;
  return {
    write: (batch) =>
      new Promise((resolve, reject) => {
        let isSynchronous = true;
        backend.write(batch, (error) => {
          if (isSynchronous) reject(new Error('done was called in the same step'));
          else if (error === undefined) resolve();
          else reject(error);
        });
        isSynchronous = false;
        if (failure === undefined) backend.completeWrite();
        else backend.failWrite(failure, false);
        failure = undefined;
      }),
    writeTwiceAtOnce: (batch) => {
      backend.write(batch, () => undefined);
      backend.write(batch, () => undefined);
    },
    scan: async () => backend.scan(),
    snapshot: async () => {
      const snapshot = new MemoryBackend(backend.copy());
      return async () => snapshot.scan();
    },
    reopen: async () => {
      backend = new MemoryBackend(backend.copy());
    },
    failNextWrite: (error) => {
      failure = error;
    },
    close: async () => undefined,
  };
});

function createFilledBackend(count: number): MemoryBackend {
  const backend = new MemoryBackend();
  const ops = Array.from({ length: count }, (_, i) => ({ key: Buffer.from(`k${i}`), value: Buffer.from(`v${i}`) }));
  backend.write({ ops, appliedIndex: 1 }, () => undefined);
  backend.completeWrite();
  return backend;
}

const toHex = (records: readonly BackendRecord[]): string =>
  records.map(({ key, value }) => Buffer.concat([key, value]).toString('hex')).join();

describe('MemoryBackend crashes and faults', () => {
  test('a crash keeps or loses a pending batch atomically, and never calls done', () => {
    const sizes = new Set<number>();
    for (let seed = 0; seed < 40; seed++) {
      const backend = createFilledBackend(3);
      const ops = [
        { key: Buffer.from('x'), value: Buffer.from('1') },
        { key: Buffer.from('k0'), value: undefined },
        { key: Buffer.from('y'), value: Buffer.from('2') },
      ];
      backend.write({ ops, appliedIndex: 2 }, () => expect.unreachable('a crashed write was acknowledged'));
      backend.crash(new Prng(seed));
      expect(() => backend.completeWrite()).toThrow('a write must be in flight');
      const isApplied = backend.copy().get('x') !== undefined;
      expect(backend.copy().get('y') !== undefined, `seed ${seed}`).toBe(isApplied);
      expect(backend.copy().get('k0') === undefined, `seed ${seed}`).toBe(isApplied);
      sizes.add(backend.recordCount);
    }
    expect(sizes).toEqual(new Set([3, 4]));
  });

  test('a failed write may persist, and a restart clears the failure', () => {
    for (const isPersisted of [true, false]) {
      const backend = createFilledBackend(1);
      const results: (Error | undefined)[] = [];
      backend.write({ ops: [{ key: Buffer.from('x'), value: Buffer.from('1') }], appliedIndex: 2 }, (error) =>
        results.push(error),
      );
      backend.failWrite(new Error('EIO'), isPersisted);
      backend.write({ ops: [{ key: Buffer.from('y'), value: Buffer.from('1') }], appliedIndex: 3 }, (error) =>
        results.push(error),
      );
      backend.completeWrite();
      expect(results.map((error) => error?.message)).toEqual(['EIO', 'EIO']);
      expect(backend.copy().get('x') !== undefined).toBe(isPersisted);
      expect(backend.copy().get('y')).toBeUndefined();
      backend.crash(new Prng(1));
      backend.write({ ops: [], appliedIndex: 4 }, (error) => results.push(error));
      backend.completeWrite();
      expect(results[2]).toBeUndefined();
    }
  });

  test('each fault has its documented effect on a scan', () => {
    for (let seed = 0; seed < 100; seed++) {
      const prng = new Prng(seed);
      const backend = createFilledBackend(20);
      const before = backend.copy();
      const intact = toHex(backend.scan());
      flipRecordBit(backend, prng);
      expect(toHex(backend.scan()), `seed ${seed}`).not.toBe(intact);
      backend.restore(before);
      expect(toHex(backend.scan())).toBe(intact);
      backend.restore(new Map());
      expect(backend.scan()).toEqual([]);
      expect(flipRecordBit(backend, prng)).toBe(false);
    }
  });
});
