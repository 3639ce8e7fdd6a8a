/** Acquires the kind of lock that the flags of `leasectl lock` select, within their time limit. */
import { shell } from '../../../base/shell.ts';
import type { Client, Held, LockOptions } from '../../../client/client.ts';
import { LeaseError } from '../../../client/errors.ts';
import { badArgs, Exit, exitCodes } from '../exit.ts';
import type { FlagValues } from '../global-flags.ts';

export interface LockRequest {
  readonly name: string;
  /** A number is the limit of a semaphore. */
  readonly kind: 'exclusive' | 'shared' | number;
  /** Undefined if the wait is unlimited. */
  readonly waitMs: number | undefined;
}

/** If less than this remains, the lock is tried only once: such a short wait could time out even for a free lock. */
const waitMsMin = 100;

export function parseLockRequest(name: string, values: FlagValues): LockRequest {
  const [noWait, hasWait] = [values.isOn('no-wait'), values.isGiven('wait')];
  if (noWait && hasWait) throw badArgs('--no-wait and --wait cannot be combined; use one of them');
  return { name, kind: parseKind(values), waitMs: noWait || hasWait ? values.ms('wait') : undefined };
}

function parseKind(values: FlagValues): LockRequest['kind'] {
  if (!values.isGiven('limit')) return values.isOn('shared') ? 'shared' : 'exclusive';
  if (values.isOn('shared')) throw badArgs('--shared and --limit cannot be combined; use one of them');
  const limit = Number(values.number('limit'));
  if (limit < 1) throw badArgs('--limit is the maximum number of holders and must be at least 1');
  return limit;
}

/** `remainingMs` applies if the wait is limited. Throws an `Exit` with the code `lockBusy` when it runs out. */
export async function acquire(
  client: Client,
  request: LockRequest,
  options: LockOptions,
  remainingMs: number,
): Promise<Held> {
  const { name, waitMs } = request;
  if (waitMs === undefined) return await waitFor(client, request, options);
  const held = await (remainingMs < waitMsMin
    ? tryOnce(client, request, options)
    : waitFor(client, request, { ...options, timeout: remainingMs }).catch(ignoreTimeout));
  if (held !== undefined) return held;
  const problem = waitMs === 0 ? 'is busy' : `was not acquired within ${waitMs / 1_000}s`;
  throw new Exit(
    exitCodes.lockBusy,
    `lock ${JSON.stringify(name)} ${problem}; "${shell`leasectl why ${name}`}" shows its holders`,
  );
}

function waitFor(client: Client, { name, kind }: LockRequest, options: LockOptions): Promise<Held> {
  if (kind === 'exclusive') return client.lock(name, options);
  return kind === 'shared' ? client.readLock(name, options) : client.semaphore(name, { ...options, limit: kind });
}

function tryOnce(client: Client, { name, kind }: LockRequest, options: LockOptions): Promise<Held | undefined> {
  if (kind === 'exclusive') return client.tryLock(name, options);
  return kind === 'shared' ? client.tryReadLock(name, options) : client.trySemaphore(name, { ...options, limit: kind });
}

function ignoreTimeout(error: unknown): undefined {
  if (error instanceof LeaseError && error.code === 'timeout') return undefined;
  throw error;
}
