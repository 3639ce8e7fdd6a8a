/** The console's main loop. It polls a member every second and renders the result or the error. */

import {
  ApiError,
  type ClusterStatus,
  fetchExpiringLeases,
  fetchMembers,
  fetchStatus,
  isSignedIn,
  signIn,
  signOut,
} from './api.ts';
import { assessCluster, disconnected, findLeader, noneReady } from './availability.ts';
import { byId, setText } from './dom.ts';
import { currentOrigin, failBack, passes } from './failover.ts';
import { formatDuration, formatError, formatTime, formatUser, memberName, shorten } from './format.ts';
import { RateHistory } from './rates.ts';
import { currentScope, describeFailure, recordScope } from './scope.ts';
import { markStale, showNotice } from './views/availability.ts';
import { showCharts } from './views/charts.ts';
import { showClients } from './views/clients.ts';
import { leaveMember, recordMembers, showError, showFailover } from './views/connection.ts';
import { clearEvents, recordEnds, showEvents } from './views/events.ts';
import { jobListing } from './views/jobs.ts';
import { countDown, showLeases } from './views/leases.ts';
import { lockListing } from './views/locks.ts';
import { showMembers } from './views/members.ts';
import { clearWhy, pollWhy } from './views/why.ts';

const pollIntervalMs = 1_000;
const countdownIntervalMs = 100;
const leasesMax = 25;
/** The sections whose data needs a leader. */
const replicatedSections = ['lock-list', 'job-list', 'search', 'lease-list'];

const summary = byId('summary');
const view = byId('view');
const signInError = byId('sign-in-error');
const form = byId<HTMLFormElement>('sign-in');
const [pauseButton, signOutButton, changeUserButton] = [byId('pause'), byId('sign-out'), byId('change-user')];
let lastPollTime: string | undefined;
let paused = false;
const history = new RateHistory();
let leaderlessPolls = 0;
let isLoadingLeases = false;
/** Whether a user whom a certificate identifies has asked for the form. */
let isChangingUser = false;

/** Aborts when the user signs out, so that late responses are not shown to the next one. */
let session = new AbortController();

/** Rejects if the user signs out before the promise resolves. */
async function inSession<T>(promise: Promise<T>): Promise<T> {
  const { signal } = session;
  const result = await promise;
  signal.throwIfAborted();
  return result;
}

async function poll(): Promise<void> {
  const { signal } = session;
  void failBack();
  try {
    const status = await inSession(fetchStatus({ history: lastPollTime === undefined }));
    recordMembers(status);
    if (isChangingUser) return await awaitSignIn();
    leaderlessPolls = findLeader(status) === undefined ? leaderlessPolls + 1 : 0;
    // This member may be cut off from a working majority.
    const isOutage = assessCluster(status, leaderlessPolls)?.severity === 'outage';
    const previous = currentOrigin();
    if (isOutage) await inSession(leaveMember('has no quorum', 'readyz'));
    if (currentOrigin() !== previous) return;
    showStatus(status);
  } catch (error) {
    if (signal.aborted) return;
    if (error instanceof ApiError && error.needsSignIn) return await awaitSignIn();
    await showFailure(error);
  }
}

async function showFailure(error: unknown): Promise<void> {
  for (const id of [...replicatedSections, 'member-list', 'event-list']) markStale(id, true);
  // A certificate has been withdrawn.
  if (error instanceof ApiError && error.status === 403) clearUserData();
  const isUnreachable = error instanceof ApiError && error.isUnreachable;
  setText(summary, lastPollTime === undefined || view.hidden ? '' : `As of ${lastPollTime}`);
  showError(isUnreachable ? 'is not responding' : `returned an error: ${formatError(error)}`);
  if (!isUnreachable) return showNotice(undefined);
  // Without a quorum no member is ready, but a survivor can still report on the cluster.
  for (const check of ['readyz', 'livez'] as const) if (await leaveMember('is not responding', check)) return;
  showNotice(disconnected);
}

/** Shows the form, and finds a member that can check a password. It uses only requests that need no user. */
async function awaitSignIn(): Promise<void> {
  if (isSignedIn()) setText(signInError, 'You are signed out: the token is no longer valid.');
  if (isSignedIn() || form.hidden) showSignIn();
  setText(summary, 'Sign in to see more');
  if (currentOrigin() === '') await fetchMembers().then(recordMembers, () => {});
  const isReady = (await passes('readyz')) || (await leaveMember('is not ready', 'readyz'));
  if (form.hidden) return;
  showNotice(isReady ? undefined : noneReady);
  showFailover('Signing in at');
}

function showStatus(status: ClusterStatus): void {
  lastPollTime = formatTime(Date.now());
  if (recordScope(status)) clearUserData();
  const [leader, notice] = [findLeader(status), assessCluster(status, leaderlessPolls)];
  const isOutage = notice?.severity === 'outage';
  showNotice(notice);
  if (isOutage) for (const id of replicatedSections) markStale(id, true);
  for (const id of ['member-list', 'event-list']) markStale(id, false);
  showMembers(status);
  showClients(status);
  if (leader !== undefined || isOutage) {
    lockListing.poll(isOutage);
    jobListing.poll(isOutage);
    pollWhy(isOutage);
  }
  if (leader !== undefined && !isLoadingLeases) void refreshLeases();
  const responding = status.members.filter(({ report }) => report !== undefined).length;
  const leaderText = leader === undefined ? 'no leader' : `${memberName(leader)} is the leader`;
  setText(summary, `${responding} of ${status.members.length} members responding, ${leaderText}`);
  const { expired } = history.add(status, performance.now());
  showCharts(history.rates);
  showEvents(status, expired);
  showPanel(view);
  showFailover('Showing data from');
  showFreeze(status);
}

/** Runs beside the polls, because the request waits for a leader and must not delay the notice that there is none. */
async function refreshLeases(): Promise<void> {
  const { signal } = session;
  isLoadingLeases = true;
  try {
    recordEnds(showLeases(await inSession(fetchExpiringLeases(leasesMax))));
    markStale('lease-list', false);
  } catch (error) {
    if (signal.aborted) return;
    markStale('lease-list', true);
    setText(byId('leases-note'), describeFailure(error));
  } finally {
    isLoadingLeases = false;
  }
}

function showSignIn(): void {
  signOut();
  recordScope({});
  clearUserData();
  showNotice(undefined);
  showPanel(form);
}

/** Removes everything that depends on the user's permissions, and what the user typed. */
function clearUserData(): void {
  session.abort();
  session = new AbortController();
  clearWhy();
  lockListing.clear();
  jobListing.clear();
  clearEvents();
  showLeases({});
  showClients({ members: [] });
}

/** Updates the banner that is shown during a freeze. */
function showFreeze({ members }: ClusterStatus): void {
  const remainingMs = Math.max(0, ...members.map(({ report }) => Number(report?.frozen_left_ms ?? 0)));
  const banner = byId('frozen');
  banner.hidden = remainingMs === 0;
  setText(
    banner,
    `Lease expiry is suspended for another ${formatDuration(remainingMs)}. Failed holders are not replaced until then.`,
  );
}

/** Shows the data or the form, and who the user is. The focus moves along, because a hidden element cannot keep it. */
function showPanel(panel: HTMLElement): void {
  const isSwitch = panel.hidden && (panel === form || !form.hidden);
  for (const each of [view, form]) each.hidden = each !== panel;
  if (isSwitch) (panel === form ? form.querySelector('input') : view)?.focus({ preventScroll: true });
  const { user, namespace } = currentScope();
  setText(byId('user'), `${formatUser(user)}${namespace === '' ? '' : `, in the namespace ${shorten(namespace)}`}`);
  signOutButton.hidden = !isSignedIn();
  changeUserButton.hidden = !isChangingUser && (user === '' || isSignedIn());
  changeUserButton.setAttribute('aria-pressed', String(isChangingUser));
}

form.addEventListener('submit', async (event) => {
  event.preventDefault();
  const data = new FormData(form);
  setText(signInError, '');
  try {
    await signIn(String(data.get('name')), String(data.get('password')));
  } catch (error) {
    const isUnavailable = error instanceof ApiError && error.isUnavailable;
    const unavailable = 'No member could check the password. Signing in needs a quorum; try again.';
    return setText(signInError, isUnavailable ? unavailable : formatError(error));
  }
  // A poll that began without the token must not sign the user out.
  clearUserData();
  isChangingUser = false;
  form.reset();
  await poll();
});
signOutButton.addEventListener('click', showSignIn);
changeUserButton.addEventListener('click', () => {
  isChangingUser = !isChangingUser;
  showSignIn();
});
pauseButton.addEventListener('click', () => {
  paused = !paused;
  pauseButton.setAttribute('aria-pressed', String(paused));
  markStale('view', paused);
  // After a pause, each section stays marked until it has been read again.
  for (const id of replicatedSections) markStale(id, true);
});

setInterval(() => {
  if (!paused && byId('frozen').hidden && !byId('lease-list').classList.contains('stale')) countDown();
}, countdownIntervalMs);

for (;;) {
  if (!paused && !document.hidden) await poll();
  await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
}
