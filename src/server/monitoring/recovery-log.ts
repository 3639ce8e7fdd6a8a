/** Logs the wait after a recovery on every member: when it is first seen, once a minute, and at its end. */
import type { Member } from '../api/member.ts';
import type { Logger } from '../log/logger.ts';

const intervalMs = 60_000;

/** Call the result several times a second, once the state is current. */
export function createRecoveryLog(member: Pick<Member, 'recoveryWait' | 'clock'>, log: Logger): () => void {
  let loggedAtMs: number | undefined;
  return () => {
    const { locksMs, leasedKeysMs } = member.recoveryWait;
    const nowMs = member.clock.nowMs();
    if (locksMs === 0) {
      if (loggedAtMs !== undefined) log.info('recovery: the wait has ended, and locks are granted');
      loggedAtMs = undefined;
    } else if (loggedAtMs === undefined || nowMs - loggedAtMs >= intervalMs) {
      loggedAtMs = nowMs;
      log.warn(
        'recovery: locks wait, because holders from an earlier cluster may still rely on theirs; if none is running, `leasectl recovery end` ends the wait',
        { secondsLeft: Math.ceil(locksMs / 1_000), leasedKeysSecondsLeft: Math.ceil(leasedKeysMs / 1_000) },
      );
    }
  };
}
