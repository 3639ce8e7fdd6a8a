import { afterEach, expect, test, vi } from 'vitest';
import { snapshotRetryMs } from '../../src/base/limits.ts';
import type { Input } from '../../src/core/node/input.ts';
import { createHostPorts, type HostPortsOptions } from '../../src/server/host-ports.ts';
import type { DiskBackend } from '../../src/storage/backend/backend.ts';
import { BackendUnreadableError } from '../../src/storage/snapshot/source.ts';

afterEach(() => void vi.useRealTimers());

test('a failed snapshot transfer closes its source immediately, and is reported after a delay', async () => {
  vi.useFakeTimers();
  const inputs: Input[] = [];
  let open = 0;
  const source = {
    meta: { index: 7, term: 2 },
    damage: undefined,
    close: () => {
      open--;
      return Promise.resolve();
    },
  };
  const options = {
    repair: { openSnapshot: () => Promise.resolve(source).finally(() => open++) },
    peers: { counters: () => [], sendSnapshot: () => Promise.resolve({ ok: false, reason: 'refused', bytes: 0 }) },
    log: { info: () => undefined, warn: () => undefined },
    enqueue: (input: Input) => inputs.push(input),
  } as unknown as HostPortsOptions;
  createHostPorts(options).snapshots.send(2n, 2);
  await vi.advanceTimersByTimeAsync(snapshotRetryMs - 1);
  expect([inputs, open]).toEqual([[], 0]);
  await vi.advanceTimersByTimeAsync(1);
  expect(inputs).toEqual([{ type: 'snapshotSent', to: 2n, index: 7, ok: false, damaged: false }]);
});

test('backend damage is reported to the node, whether it is found before or during a transfer', async () => {
  const damage = new BackendUnreadableError({ directory: 'image' } as DiskBackend, 'a record is missing');
  const source = { meta: { index: 7, term: 2 }, damage, close: () => Promise.resolve() };
  for (const openSnapshot of [() => Promise.reject(damage), () => Promise.resolve(source)]) {
    const input = await new Promise<Input>((enqueue) => {
      const options = {
        repair: { openSnapshot },
        peers: { counters: () => [], sendSnapshot: () => Promise.resolve({ ok: false, reason: 'damaged', bytes: 0 }) },
        log: { info: () => undefined, warn: () => undefined },
        enqueue,
      } as unknown as HostPortsOptions;
      createHostPorts(options).snapshots.send(2n, 2);
    });
    expect(input).toMatchObject({ type: 'snapshotSent', ok: false, damaged: true });
  }
});

test('the delay after failed snapshot transfers doubles, up to 30 s, and ends when the member reconnects', async () => {
  vi.useFakeTimers();
  const attempts = [];
  const startMs = performance.now();
  const outgoing = { reconnects: 0 };
  const ports = createHostPorts({
    peers: { counters: () => [{ member: 2n, outgoing }] },
    repair: { openSnapshot: () => Promise.reject(new Error('refused')) },
    log: { warn: () => attempts.push((performance.now() - startMs) / 1_000) },
    enqueue: () => ports.snapshots.send(2n, 2),
  });
  ports.snapshots.send(2n, 2);
  await vi.advanceTimersByTimeAsync(100_000);
  expect(attempts).toEqual([0, 0.5, 1.5, 3.5, 7.5, 15.5, 31.5, 61.5, 91.5]);
  outgoing.reconnects++;
  await vi.advanceTimersByTimeAsync(600);
  expect(attempts.at(-1)).toBe(100.5);
});
