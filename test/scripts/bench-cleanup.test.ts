/**
 * A benchmark leaves no cluster running.
 * @module-tag slow
 */
import { afterEach, expect, test, vi } from 'vitest';
import { withClusters } from '../../scripts/bench/with-clusters.ts';

afterEach(() => vi.restoreAllMocks());

/** A fake cluster that runs immediately, but whose start resolves one event loop iteration later. */
async function startIn(running: Set<string>, name: string): Promise<{ stop(): Promise<unknown> }> {
  running.add(name);
  await new Promise(setImmediate);
  return { stop: async () => running.delete(name) };
}

test('SIGINT ends the command only when a cluster that was still starting has stopped', async () => {
  const running = new Set<string>();
  const atExit: [code: unknown, running: string[]][] = [];
  vi.spyOn(process, 'exit').mockImplementation((code) => atExit.push([code, [...running]]) as never);
  const interrupted = (): ReturnType<typeof startIn> => {
    const starting = startIn(running, 'second');
    process.listeners('SIGINT').at(-1)?.('SIGINT');
    return starting;
  };
  await withClusters([() => startIn(running, 'first'), interrupted], () =>
    vi.waitFor(() => expect(atExit).toHaveLength(1)),
  );
  expect(atExit).toEqual([[130, []]]);
});

test('a cluster that fails to start stops the one before it', async () => {
  const running = new Set<string>();
  const starts = [() => startIn(running, 'first'), () => Promise.reject(new Error('no port'))];
  await expect(withClusters(starts, async () => undefined)).rejects.toThrow('no port');
  expect([...running]).toEqual([]);
});
