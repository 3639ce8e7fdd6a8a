/**
 * Polls the cluster soon after the client connects or its member fails, and at a long interval otherwise. Polls never
 * overlap, and none runs before the client is first used or after it is closed.
 */
import { onAbort } from '../abort.ts';
import { inBackground } from '../background.ts';
import { pollDelayMs } from '../backoff.ts';
import type { Clock, Timer } from '../clock.ts';
import type { Balancer } from './balancer.ts';

/** The backoff after an unsuccessful poll. It doubles each time, up to the regular interval. */
const backoffMsMin = 250;
/** The maximum jitter after a change of member, so that its clients do not all poll at once. */
const jitterMsMax = 50;

/** `poll` resolves to whether it succeeded, and never rejects. */
export function startPolling(clock: Clock, balancer: Balancer, intervalMs: number, poll: () => Promise<boolean>): void {
  let timer: Timer | undefined;
  let isPolling = false;
  let memberChangedDuringPoll = false;
  let failures = 0;
  const schedule = (delayMs: number): void => {
    timer?.cancel();
    if (!balancer.closed.aborted) timer = clock.after(delayMs, () => void inBackground(run), 'background');
  };
  const run = async (): Promise<void> => {
    isPolling = true;
    memberChangedDuringPoll = false;
    const succeeded = await poll();
    isPolling = false;
    failures = succeeded ? 0 : failures + 1;
    const delayMsMin = succeeded && !memberChangedDuringPoll ? intervalMs : backoffMsMin;
    schedule(pollDelayMs(clock, Math.max(0, failures - 1), delayMsMin, intervalMs));
  };
  balancer.onChange(() => {
    if (isPolling) memberChangedDuringPoll = true;
    else schedule(jitterMsMax * clock.random());
  });
  onAbort(balancer.closed, () => timer?.cancel());
}
