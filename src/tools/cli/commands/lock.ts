/**
 * `leasectl lock` and `leasectl elect`, with the arguments, output and exit codes of etcdctl. Each opens a session,
 * which is a lease that the client library keeps alive, and waits in the queue under it. It then holds the lock or
 * leadership until its command ends, the user interrupts, or it is lost. Closing the session revokes the lease, which
 * releases it. `lock/job.ts` runs the command.
 */
import { shell } from '../../../base/shell.ts';
import { onAbort } from '../../../client/abort.ts';
import type { Client, Held, Session } from '../../../client/client.ts';
import { LeaseError } from '../../../client/errors.ts';
import { formatHeld, formatParticipant } from '../../../client/listing/format.ts';
import { retryOutages } from '../../../client/retry-outages.ts';
import type { RangeResponse } from '../../../proto/generated/messages.ts';
import { parseSuffix } from '../../../proto/lock-key.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, Exit, exitCodes, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { acquire, type LockRequest, parseLockRequest, remainingMs, type Wait } from '../lock/acquire.ts';
import { CommandSession } from '../lock/command-session.ts';
import { commandFlags, parseMaxHoldMs, runJob } from '../lock/job.ts';
import { type Holder, lossReason, maxHoldReason } from '../lock/loss.ts';
import { callOnKeys } from '../namespace.ts';
import { rangeView } from '../output/kv.ts';

/** How long a wait that has timed out may take to look up the holder. */
const holderLookupMs = 1_000;
/** Time allowed for connecting, however short `--wait` is. */
const connectMsMin = 2_000;

const lock: Command = {
  name: 'lock',
  usage: '<name> [--] [command args...]',
  summary: 'Take a lock, and hold it for a command or until interrupted',
  about: `If leasectl is told to stop, the command gets the same signal, and its descendants get SIGTERM when it has exited or
late in --grace. If the lock is lost, all get SIGTERM at once. SIGKILL follows after --grace, and within --ttl of
a loss. The lock is released after they have exited. The command's environment contains ETCD_LOCK_KEY,
ETCD_LOCK_REV and the fencing token LEASEHOLD_LOCK_TOKEN. The exit code is the command's, never 0 if the lock was
lost, and ${exitCodes.lockBusy} if --no-wait or --wait gave up. See docs/develop/lock-command.md.`,
  examples: [
    'lock backup -- ./backup.sh  # one at a time, on any host',
    'lock --no-wait report -- ./report.sh  # skip it if it is running',
    'lock --limit=3 encode -- ./encode.sh  # at most three at a time',
    'lock deploy  # until Ctrl-C',
  ],
  flags: [
    switchFlag('no-wait', `Exit with ${exitCodes.lockBusy} if the lock is busy`),
    valueFlag('wait', '0', `Exit with ${exitCodes.lockBusy} if the lock is not acquired within this time`, 'duration'),
    switchFlag('shared', 'Take a read lock, which other readers can hold at the same time'),
    valueFlag('limit', '0', 'Take a semaphore with at most N holders', 'number'),
    ...commandFlags,
  ],
  handlesInterrupt: true,
  async run(context) {
    const [name, ...argv] = context.args;
    if (name === undefined) throw badArgs('lock takes a lock name argument and an optional command to execute');
    if (['list', 'ls'].includes(name) && argv.length === 0) {
      context.sink.err(`taking the lock named "${name}"; to list locks, run "leasectl locks"\n`);
    }
    const request = parseLockRequest(name, context.values);
    await rejectOwnLock(context, request);
    for (;;) {
      await using owner = await CommandSession.open(context, { timeoutMs: openTimeoutMs(request.wait) });
      const held = await queueForLock(context, owner, request);
      if (held === 'queueAgain') continue;
      owner.releaseOnClose(held);
      try {
        return await holdLock(context, { client: owner.client, session: owner.session, held }, argv);
      } finally {
        // In the history, closing the session looks like an ordinary release. So if the lock was lost, that is first
        // written to its key, for `leasectl why`.
        await held.recordLoss(owner.closeSettings());
      }
    }
  },
};

/**
 * Rejects `leasectl lock a -- leasectl lock a`. The outer lock is released only after all its command's descendants
 * have exited, so the inner call would wait forever. The outer call's key and token are in the environment.
 */
async function rejectOwnLock(context: Context, { name, mode, wait }: LockRequest): Promise<void> {
  const { ETCD_LOCK_KEY: key = '', LEASEHOLD_LOCK_TOKEN: token } = context.env;
  const outerMode = key.startsWith(`${name}/`) ? parseSuffix(key.slice(name.length + 1))?.mode : undefined;
  // There is no outer lock of this name, or the wait is limited and so ends by itself.
  if (outerMode === undefined || wait.type !== 'forever') return;
  // Readers, and holders of the same semaphore, can hold the lock together. The environment shows only the nearest
  // outer call, so a semaphore that outer calls have filled is not detected.
  if (mode.capacity > 1 && mode.capacity === outerMode.capacity) return;
  // In another cluster or namespace, the same name is another lock. The outer call's key does not exist there.
  if (String((await readKey(context, Buffer.from(key))).kvs[0]?.createRevision) !== token) return;
  throw generalError(
    `this command already runs under the lock ${JSON.stringify(name)}, and would wait for itself; locks are not reentrant, so remove one of the two`,
  );
}

/** `--wait` keeps trying through an outage, so what remains of it also applies to opening the session. */
function openTimeoutMs(wait: Wait): number | undefined {
  return hasTimeLeft(wait) ? Math.max(connectMsMin, remainingMs(wait)) : undefined;
}

function hasTimeLeft(wait: Wait): wait is Wait & { readonly type: 'limited' } {
  return wait.type === 'limited' && remainingMs(wait) > 0;
}

/**
 * Waits for the lock, and throws if it stays busy. If the session ends in the queue, the place is lost. That is an
 * error as in etcdctl, except that `--wait` uses its remaining time to queue again with a new session.
 */
async function queueForLock(
  context: Context,
  { client, session }: CommandSession,
  request: LockRequest,
): Promise<Held | 'queueAgain'> {
  const options = { session, label: context.values.text('label') || undefined, signal: context.interrupted };
  const mayQueueAgain = (): boolean => hasLostPlace(session) && hasTimeLeft(request.wait);
  let held: Held | undefined;
  try {
    held = await awaitAcquisition(session, acquire(client, request, options));
  } catch (error) {
    if (mayQueueAgain()) return 'queueAgain';
    throw error;
  }
  if (held !== undefined) return held;
  if (mayQueueAgain()) return 'queueAgain';
  throw new Exit(exitCodes.lockBusy, await describeBusyLock(client, request));
}

function hasLostPlace({ lease: { lost } }: Session): boolean {
  // The session is `closed` if the client has closed it, which it does when a waiter cannot read its queue.
  return lost === 'unreachable' || lost === 'expired' || lost === 'closed';
}

/** Runs the command `argv` under the lock. Without a command, it holds the lock until the user interrupts. */
async function holdLock(context: Context, holder: Holder, argv: readonly string[]): Promise<void> {
  const { held } = holder;
  const ownKey = await readKey(context, held.key);
  // The token is the revision that created the lock's key. If the key has another or is gone, the lock is lost.
  if (ownKey.kvs[0]?.createRevision !== held.token) throw generalError('lock lost on init');
  const maxHoldMs = parseMaxHoldMs(context.values);
  if (argv.length > 0) {
    const failure = await runJob(context, holder, { argv, env: context.env, maxHoldMs });
    if (failure === undefined) return;
    throw new Exit(failure.code, failure.text);
  }
  // As with etcdctl, scripts expect an empty value instead of the holder's identity.
  context.output.show(rangeView({ ...ownKey, kvs: ownKey.kvs.map((kv) => ({ ...kv, value: new Uint8Array() })) }));
  if (maxHoldMs !== undefined) held.startMaxHold(maxHoldMs);
  if ((await waitUntilInterruptedOrLost(context, held)) === 'interrupted') return;
  if (maxHoldMs !== undefined && held.hasExceededMaxHold) {
    throw generalError(`lock lost: ${maxHoldReason(maxHoldMs)}`);
  }
  context.sink.err(`lock lost: ${await lossReason(holder)}\n`);
  throw generalError('session expired');
}

async function describeBusyLock(client: Client, { name, wait }: LockRequest): Promise<string> {
  const subject = `lock ${JSON.stringify(name)}`;
  const advice = `"${shell`leasectl why ${name}`}" shows its holders`;
  // `--no-wait` must return at once, so it does not look up the holder.
  if (wait.type !== 'limited') return `${subject} is busy; ${advice}`;
  return `${subject} was not acquired within ${wait.limitMs / 1_000}s; ${advice}${await describeHolder(client, name)}`;
}

/** Returns a line for an error message. It is empty if the lock is free by now, or cannot be read in time. */
async function describeHolder(client: Client, name: string): Promise<string> {
  try {
    for await (const lock of client.scanLocks({ prefix: `${name}/`, signal: AbortSignal.timeout(holderLookupMs) })) {
      const [holder, ...others] = lock.holders;
      if (lock.name !== name || holder === undefined) continue;
      const time = holder.heldMs === undefined ? '' : ` for ${formatHeld(holder)}`;
      const more = others.length === 0 ? '' : `, and by ${others.length} more`;
      return `\nIt has been held${time} by ${formatParticipant(holder)} with the token ${holder.token}${more}.`;
    }
  } catch (error) {
    if (!(error instanceof LeaseError)) throw error;
  }
  return '';
}

const elect: Command = {
  name: 'elect',
  usage: '<name> [proposal]',
  summary: 'Campaign in an election and lead until interrupted, or observe it',
  examples: ['elect scheduler host-7  # prints its key once elected', 'elect -l scheduler'],
  flags: [
    switchFlag('listen', 'Observe the election and print each leader', 'l'),
    valueFlag('ttl', '60', 'How long leadership outlives a failed leader: seconds, or a duration', 'seconds'),
  ],
  handlesInterrupt: true,
  async run(context) {
    const [name = '', proposal] = context.args;
    if (context.args.length < 1 || context.args.length > 2) {
      throw badArgs('elect takes one election name argument and an optional proposal argument');
    }
    const isListening = context.values.isOn('listen');
    if (proposal === undefined && !isListening) throw badArgs('no proposal argument but -l not set');
    if (proposal !== undefined && isListening) throw badArgs('proposal given but -l is set');
    if (proposal === undefined) await observe(context, name);
    else await campaign(context, name, proposal);
  },
};

async function campaign(context: Context, name: string, proposal: string): Promise<void> {
  await using owner = await CommandSession.open(context, { isCampaign: true });
  const { client, session } = owner;
  const leaderships = client.election(name, { session }).campaign(proposal, { signal: context.interrupted });
  const { value: leadership } = await awaitAcquisition(session, leaderships.next());
  if (leadership === undefined) throw generalError('context canceled');
  owner.releaseOnClose(leadership);
  const ownKey = await readLeaderKey(context, leadership.key, leadership.signal);
  if (ownKey !== undefined) context.output.show(rangeView(ownKey));
  if ((await waitUntilInterruptedOrLost(context, leadership)) === 'lost') {
    throw generalError('elect: session expired');
  }
}

/** Prints every value of every leader. */
async function observe(context: Context, name: string): Promise<void> {
  const client = await context.client();
  for await (const leader of client.election(name).observe({ signal: context.interrupted })) {
    if (leader === undefined) continue;
    const { key, value, token: createRevision } = leader;
    const response = await readLeaderKey(context, key, context.interrupted);
    if (response === undefined) return;
    const { header, kvs } = response;
    // Shows the leader even if its key is gone or has another value by now. Fields that are then unknown are 0.
    const current = kvs.find((kv) => kv.createRevision === createRevision);
    const kv = { ...(current ?? { modRevision: 0n, version: 0n, lease: 0n }), key, value, createRevision };
    context.output.show(rangeView({ header, kvs: [kv], more: false, count: 0n }));
  }
}

function readKey(context: Context, key: Uint8Array): Promise<RangeResponse> {
  return callOnKeys(context, 'range', { key }, 'read');
}

/** Retries through outages and alarms. Returns undefined if `signal` aborts first. */
async function readLeaderKey(
  context: Context,
  key: Uint8Array,
  signal: AbortSignal,
): Promise<RangeResponse | undefined> {
  const { clientContext } = await context.client();
  try {
    return await retryOutages(clientContext, { subject: 'the election', signal }, () =>
      callOnKeys(context, 'range', { key }, 'read', { signal }),
    );
  } catch (error) {
    if (signal.aborted) return undefined;
    throw error;
  }
}

/** Waits for a lock or for leadership, and translates failures into etcdctl's messages. */
async function awaitAcquisition<T>(session: Session, acquisition: Promise<T>): Promise<T> {
  try {
    return await acquisition;
  } catch (error) {
    if (!(error instanceof LeaseError)) throw error;
    if (error.code === 'cancelled') throw generalError('context canceled');
    if (!session.held()) throw generalError('session expired');
    throw error;
  }
}

/** Waits until the user interrupts, or the lock or leadership is lost. */
function waitUntilInterruptedOrLost({ interrupted }: Context, held: Held): Promise<'interrupted' | 'lost'> {
  return new Promise((resolve) => {
    onAbort(interrupted, () => resolve('interrupted'));
    onAbort(held.signal, () => resolve(interrupted.aborted ? 'interrupted' : 'lost'));
  });
}

export const lockCommands: readonly Command[] = [lock, elect];
