/**
 * Polls the cluster's status every second. Each poll ends in one of three ways:
 * - The member responds: the status is recorded, with a notice if members are absent or there is no leader.
 * - The member needs a user: the sign-in form is shown.
 * - The request fails: a banner or a notice says so.
 *
 * If the member does not respond or has no quorum, the page moves to another one, and returns once its own is ready. If
 * `leasectl console` serves the page (`isBehindCommand()`), that command selects the member instead.
 */
import { withdrawnText } from '../../client/errors.ts';
import { ApiError, type ClusterStatus, commandEndedText, fetchStatus, isSignedIn, signOut } from './api.ts';
import {
  assessCluster,
  commandEnded,
  describeDisconnection,
  findLeader,
  type Notice,
  withdrawn,
} from './availability.ts';
import { beginUserEpoch, connection, forgetUser, untilUserChanges, updateConnection } from './connection.ts';
import { failBack, isBehindCommand } from './failover.ts';
import { formatError } from './format.ts';
import { describeFailover, describeFailure, recordMembers, selectMember } from './member-choice.ts';
import { RateHistory } from './rates.ts';
import { recordScope } from './scope.ts';
import { findMemberForSignIn, form, hideForm, showForm } from './sign-in.ts';

const pollIntervalMs = 1_000;

export const rateHistory = new RateHistory();
/** Consecutive polls that found no leader. The first few count as an election, and only more as an outage. */
let leaderlessPolls = 0;

export async function pollForever(): Promise<never> {
  for (;;) {
    if (!connection.isPaused && !document.hidden) await poll();
    await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
  }
}

export async function poll(): Promise<void> {
  // A response that arrives after a change of user must not be shown to the next one.
  const signal = untilUserChanges();
  // The page's own member may take seconds to fail its check, so the poll does not wait for that.
  void failBack();
  try {
    const status = await fetchStatus({ history: connection.polledAtMs === 0 });
    if (signal.aborted) return;
    recordMembers(status);
    // This status was read with the certificate, which the user no longer wants to use.
    if (form.isRequested) return await findMemberForSignIn();
    leaderlessPolls = findLeader(status) === undefined ? leaderlessPolls + 1 : 0;
    const notice = assessCluster(status, leaderlessPolls);
    // A member that sees no quorum may only be cut off from a working majority. If another member is ready, the page
    // moves there, and discards this status.
    if (notice?.severity === 'outage' && (await selectMember('has no quorum', 'readyz')) === 'moved') return;
    if (!signal.aborted) recordStatus(status, notice);
  } catch (error) {
    if (signal.aborted) return;
    if (!(error instanceof ApiError && error.needsSignIn)) return await recordFailure(error);
    showForm();
    await findMemberForSignIn();
  }
}

function recordStatus(status: ClusterStatus, notice: Notice | undefined): void {
  const hasAccessChanged = recordScope(status);
  if (hasAccessChanged) beginUserEpoch();
  // The status names no user although one is signed in, so authentication has been disabled.
  if (isSignedIn() && !status.user) signOut();
  rateHistory.add(status, performance.now());
  hideForm();
  const banner = describeFailover('Showing data from');
  updateConnection({ status, polledAtMs: Date.now(), isConnected: true, notice, banner });
}

/**
 * Shows why a poll has failed:
 *
 *   failure                                  banner                  notice
 *   the user's file is withdrawn             none                    `withdrawn`
 *   the user is refused for another reason   the reason              none
 *   no response through `leasectl console`   none                    the command has ended, or the page is disconnected
 *   the member returns another error         the error, with links   none
 *   the member does not respond              says so, with links     disconnected, unless a member passes a check
 */
async function recordFailure(error: unknown): Promise<void> {
  if (error instanceof ApiError && error.status === 403) {
    // Every member refuses this user, so the page offers no other.
    forgetUser();
    const isWithdrawn = error.message.includes(withdrawnText);
    return updateConnection(
      isWithdrawn ? { notice: withdrawn } : { banner: { text: `Access is refused: ${error.message}.` } },
    );
  }
  const isUnreachable = error instanceof ApiError && error.isUnreachable;
  if (isUnreachable && isBehindCommand()) {
    const notice = error.message === commandEndedText ? commandEnded : describeDisconnection(error.message);
    return updateConnection({ isConnected: false, banner: undefined, notice });
  }
  const problem = isUnreachable ? 'is not responding' : `returned an error: ${formatError(error)}`;
  updateConnection({ isConnected: false, banner: describeFailure(problem) });
  if (!isUnreachable) return updateConnection({ notice: undefined });
  // Without a quorum no member is ready, but a survivor can still report on the cluster.
  for (const check of ['readyz', 'livez'] as const) {
    if ((await selectMember('is not responding', check)) !== 'none') return;
  }
  updateConnection({ notice: describeDisconnection() });
}
