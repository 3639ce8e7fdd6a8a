/** Acquires the kind of lock that the flags of `leasectl lock` select, within their time limit. */
import type { Client, Held, LockOptions } from '../../../client/client.ts';
import { LeaseError } from '../../../client/errors.ts';
import type { LockMode } from '../../../proto/lock-key.ts';
import { badArgs } from '../exit.ts';
import type { FlagValues } from '../global-flags.ts';

export interface LockRequest {
  readonly name: string;
  readonly mode: LockMode;
  readonly wait: Wait;
}

/** How long to wait for a busy lock: without a flag, with `--no-wait`, or with `--wait`. */
export type Wait =
  | { readonly type: 'forever' }
  | { readonly type: 'never' }
  | { readonly type: 'limited'; readonly limitMs: number; readonly endMs: number };

/** If less than this remains, the lock is tried only once: such a short wait could time out even for a free lock. */
const waitMsMin = 100;

/** A limited wait begins with this call. */
export function parseLockRequest(name: string, values: FlagValues): LockRequest {
  const wait = parseWait(values);
  return { name, mode: parseMode(values), wait };
}

function parseWait(values: FlagValues): Wait {
  const [noWait, hasWait] = [values.isOn('no-wait'), values.isGiven('wait')];
  if (noWait && hasWait) throw badArgs('--no-wait and --wait cannot be combined; use one of them');
  if (!noWait && !hasWait) return { type: 'forever' };
  const limitMs = values.ms('wait');
  return limitMs === 0 ? { type: 'never' } : { type: 'limited', limitMs, endMs: performance.now() + limitMs };
}

function parseMode(values: FlagValues): LockMode {
  const isShared = values.isOn('shared');
  if (!values.isGiven('limit')) {
    return isShared ? { kind: 'shared', capacity: Number.POSITIVE_INFINITY } : { kind: 'exclusive', capacity: 1 };
  }
  if (isShared) throw badArgs('--shared and --limit cannot be combined; use one of them');
  const capacity = Number(values.number('limit'));
  if (capacity < 1) throw badArgs('--limit is the maximum number of holders and must be at least 1');
  return { kind: 'semaphore', capacity };
}

export function remainingMs({ endMs }: Wait & { readonly type: 'limited' }): number {
  return Math.max(0, Math.ceil(endMs - performance.now()));
}

/** Returns undefined if the lock is still busy when the wait is over. */
export async function acquire(client: Client, request: LockRequest, options: LockOptions): Promise<Held | undefined> {
  const { wait } = request;
  if (wait.type === 'forever') return await waitFor(client, request, options);
  if (wait.type === 'never' || remainingMs(wait) < waitMsMin) return await tryOnce(client, request, options);
  return await waitFor(client, request, { ...options, timeout: remainingMs(wait) }).catch(ignoreTimeout);
}

function waitFor(client: Client, { name, mode }: LockRequest, options: LockOptions): Promise<Held> {
  if (mode.kind === 'exclusive') return client.lock(name, options);
  if (mode.kind === 'shared') return client.readLock(name, options);
  return client.semaphore(name, { ...options, limit: mode.capacity });
}

function tryOnce(client: Client, { name, mode }: LockRequest, options: LockOptions): Promise<Held | undefined> {
  if (mode.kind === 'exclusive') return client.tryLock(name, options);
  if (mode.kind === 'shared') return client.tryReadLock(name, options);
  return client.trySemaphore(name, { ...options, limit: mode.capacity });
}

function ignoreTimeout(error: unknown): undefined {
  if (error instanceof LeaseError && error.code === 'timeout') return undefined;
  throw error;
}
