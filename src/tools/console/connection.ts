/**
 * Holds the page's connection to the cluster, which the views read as `connection`. It polls the status every second,
 * and each poll ends in one of three ways:
 * - The member responds: the status is recorded, with a notice if members are absent or there is no leader.
 * - The member needs a user: the sign-in form is shown.
 * - The request fails: a banner or a notice says so.
 *
 * If the member does not respond or has no quorum, the page moves to another one (`failover.ts`). It returns to its own
 * member, which is the one that served the page, once that is ready. `currentOrigin()` is empty while the page uses its
 * own member. A member is checked with `readyz` (it can serve requests) or `livez` (it is running).
 *
 * If `leasectl console` serves the page (`isBehindCommand()`), that command selects the member instead.
 */
import { withdrawnText } from '../../client/errors.ts';
import {
  ApiError,
  type ClusterStatus,
  commandEndedText,
  fetchMembers,
  fetchStatus,
  isSignedIn,
  signIn,
  signOut,
} from './api.ts';
import {
  assessCluster,
  commandEnded,
  describeDisconnection,
  findLeader,
  type Notice,
  noneReady,
  withdrawn,
} from './availability.ts';
import {
  type Check,
  currentOrigin,
  failBack,
  failOver,
  isBehindCommand,
  passes,
  recordClientUrls,
} from './failover.ts';
import { formatError, memberName } from './format.ts';
import { RateHistory } from './rates.ts';
import { redraw } from './redraw.ts';
import { changeRoute } from './route.ts';
import { recordScope } from './scope.ts';

const pollIntervalMs = 1_000;
const noQuorumText = 'No member can check the password, because signing in needs a quorum.';

export interface MemberLink {
  readonly name: string;
  readonly url: string;
}

interface State {
  /** The last response for this user. */
  status: ClusterStatus | undefined;
  polledAtMs: number;
  /** Whether the last poll succeeded. */
  isConnected: boolean;
  /** What keeps the cluster from serving, or the page from reaching it. */
  notice: Notice | undefined;
  /** Says which member the page uses, and why. */
  banner: { readonly text: string; readonly links?: readonly MemberLink[] } | undefined;
  /**
   * Why the sign-in form is shown, if it is. It is `wanted` if a certificate identifies the user, who has asked to use
   * a password instead. Polls succeed then too, so their status is ignored for as long as the form is `wanted`.
   *
   *   from       to         when
   *   none       required   a poll is refused for lack of a user, or the user signs out
   *   required   none       a poll succeeds
   *   none       wanted     the user opens the form
   *   wanted     none       the user closes the form
   *   wanted     required   the password is accepted, so that the next successful poll closes the form
   */
  form: 'none' | 'required' | 'wanted';
  signInError: string;
  isPaused: boolean;
  /**
   * A counter that rises when the user or their permissions change. The views then discard all that they have read. It
   * has nothing to do with the session of a lock.
   */
  session: number;
  /** A counter that rises when the views should read their data again at once. */
  version: number;
}

const state: State = {
  status: undefined,
  polledAtMs: 0,
  isConnected: false,
  notice: undefined,
  banner: undefined,
  form: 'none',
  signInError: '',
  isPaused: false,
  session: 0,
  version: 0,
};
export const connection: Readonly<State> = state;
export const rateHistory = new RateHistory();

/** Consecutive polls that found no leader. The first few count as an election, and only more as an outage. */
let leaderlessPolls = 0;
/** The name of the member that served the page, and the other members that have an HTTP URL. */
let ownName = 'This member';
let others: readonly MemberLink[] = [];
let ownMemberId: string | undefined;
/** Why the page last left the member that served it. */
let failoverReason = '';

/** Also redraws the page. Code that writes to `state` directly leaves that to a later `update`. */
function update(change: Partial<State>): void {
  Object.assign(state, change);
  redraw();
}

export async function pollForever(): Promise<never> {
  for (;;) {
    if (!state.isPaused && !document.hidden) await poll();
    await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
  }
}

async function poll(): Promise<void> {
  // A response that arrives after a change of user must not be shown to the next one.
  const { session } = state;
  // The page's own member may take seconds to fail its check, so the poll does not wait for that.
  void failBack();
  try {
    const status = await fetchStatus({ history: state.polledAtMs === 0 });
    if (session !== state.session) return;
    recordMembers(status);
    if (state.form === 'wanted') return await prepareSignIn();
    leaderlessPolls = findLeader(status) === undefined ? leaderlessPolls + 1 : 0;
    const notice = assessCluster(status, leaderlessPolls);
    const originBefore = currentOrigin();
    // A member that sees no quorum may only be cut off from a working majority. If another member is ready, the page
    // moves there, and discards this status.
    if (notice?.severity === 'outage') await selectMember('has no quorum', 'readyz');
    const hasMoved = currentOrigin() !== originBefore;
    if (!hasMoved && session === state.session) recordStatus(status, notice);
  } catch (error) {
    if (session !== state.session) return;
    await (error instanceof ApiError && error.needsSignIn ? prepareSignIn() : recordFailure(error));
  }
}

function recordStatus(status: ClusterStatus, notice: Notice | undefined): void {
  const hasAccessChanged = recordScope(status);
  if (hasAccessChanged) state.session++;
  // The status names no user although one is signed in, so authentication has been disabled.
  if (isSignedIn() && !status.user) signOut();
  rateHistory.add(status, performance.now());
  const banner = describeFailover('Showing data from');
  update({ status, polledAtMs: Date.now(), isConnected: true, notice, banner, form: 'none', signInError: '' });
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
    return update(isWithdrawn ? { notice: withdrawn } : { banner: { text: `Access is refused: ${error.message}.` } });
  }
  const isUnreachable = error instanceof ApiError && error.isUnreachable;
  if (isUnreachable && isBehindCommand()) {
    const notice = error.message === commandEndedText ? commandEnded : describeDisconnection(error.message);
    return update({ isConnected: false, banner: undefined, notice });
  }
  const problem = isUnreachable ? 'is not responding' : `returned an error: ${formatError(error)}`;
  update({ isConnected: false, banner: { text: `${ownName} ${problem}.`, links: isBehindCommand() ? [] : others } });
  if (!isUnreachable) return update({ notice: undefined });
  // Without a quorum no member is ready, but a survivor can still report on the cluster.
  for (const check of ['readyz', 'livez'] as const) if (await selectMember('is not responding', check)) return;
  update({ notice: describeDisconnection() });
}

/** Shows the form, and finds a member that can check a password. It uses only requests that need no user. */
async function prepareSignIn(): Promise<void> {
  if (isSignedIn()) state.signInError = 'You are signed out: the token is no longer valid.';
  // A form that is already shown stays as it is. Otherwise every poll would start a new session, and end `wanted`.
  if (isSignedIn() || state.form === 'none') signOutAndSetForm('required');
  if (currentOrigin() === '') await fetchMembers().then(recordMembers, () => {});
  const isReady = (await passes('readyz')) || (await selectMember('is not ready', 'readyz'));
  // The user may have signed in or closed the form during these requests.
  if (state.form === 'none') return;
  if (isReady && state.signInError === noQuorumText) state.signInError = '';
  update({ notice: isReady ? undefined : noneReady, banner: describeFailover('Signing in at') });
}

function signOutAndSetForm(form: State['form']): void {
  signOut();
  forgetUser();
  update({ form });
}

function forgetUser(): void {
  recordScope({});
  const session = state.session + 1;
  update({ status: undefined, isConnected: false, notice: undefined, banner: undefined, isPaused: false, session });
}

export async function submitPassword(name: string, password: string): Promise<void> {
  // Without a quorum, the request fails only after seconds, so the error is shown at once. The request is still sent,
  // because members that are not ready may have a quorum all the same.
  update({ signInError: state.notice === noneReady ? noQuorumText : '' });
  try {
    await signIn(name, password);
  } catch (error) {
    if (error instanceof ApiError && error.isUnavailable) return update({ signInError: noQuorumText });
    const isWrong = formatError(error).includes('authentication failed');
    return update({ signInError: isWrong ? 'The name or the password is wrong.' : formatError(error) });
  }
  // A poll that began before the sign-in has no token, and its refusal would sign the user out. A new session makes
  // `poll` ignore it.
  update({ session: state.session + 1, form: 'required' });
  await poll();
}

/** Signs the user out. The page's address may name their locks, so it is cleared too. */
export function leave(): void {
  signOutAndSetForm('required');
  changeRoute({ view: '', namespace: '', name: '', filter: '', page: '' });
}

export function toggleForm(): void {
  state.signInError = '';
  signOutAndSetForm(state.form === 'wanted' ? 'none' : 'wanted');
}

export function togglePause(): void {
  update({ isPaused: !state.isPaused, version: state.version + 1 });
}

/** Makes the views read their data at once, so that they show the effect of an action. */
export function readAgain(): void {
  update({ isPaused: false, version: state.version + 1 });
}

function recordMembers({ header, members }: ClusterStatus): void {
  recordClientUrls(members.flatMap(({ client_urls = [] }) => client_urls));
  // Behind a proxy, the page's own origin may lead to a different member each time.
  if (currentOrigin() === '') ownMemberId = header.member_id;
  const own = members.find(({ id }) => id === ownMemberId);
  ownName = own === undefined ? 'This member' : memberName(own);
  others = members.flatMap((member) => {
    const url = member.client_urls?.find((each) => /^https?:/.test(each));
    return member === own || url === undefined ? [] : [{ name: memberName(member), url }];
  });
}

/** Moves to the first member that passes the check, which may be the same one, and returns whether any did. */
async function selectMember(reason: string, check: Check): Promise<boolean> {
  if (currentOrigin() === '') failoverReason = reason;
  return await failOver(
    others.map(({ url }) => url),
    check,
  );
}

/** Returns the banner for a page that has left its own member. `use` precedes the other member's name. */
function describeFailover(use: string): State['banner'] {
  const used = others.find(({ url }) => new URL(url).origin === currentOrigin());
  return used && { text: `${ownName} ${failoverReason}. ${use} ${used.name}.` };
}
