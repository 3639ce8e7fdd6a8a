/** The console's main loop. It polls a member every second and renders the result or the error. */

import {
  ApiError,
  type ClusterStatus,
  fetchExpiringLeases,
  fetchStatus,
  isSignedIn,
  type MemberStatus,
  signIn,
  signOut,
} from './api.ts';
import { assessCluster, disconnected, findLeader } from './availability.ts';
import { byId, element, setText } from './dom.ts';
import { currentOrigin, failBack, failOver, recordClientUrls } from './failover.ts';
import { formatDuration, formatError, formatTime, memberName } from './format.ts';
import { RateHistory } from './rates.ts';
import { markStale, showNotice } from './views/availability.ts';
import { showCharts } from './views/charts.ts';
import { showClients } from './views/clients.ts';
import { clearEvents, recordEnds, showEvents } from './views/events.ts';
import { clearJobs, refreshJobs } from './views/jobs.ts';
import { countDown, showLeases } from './views/leases.ts';
import { clearLocks, refreshLocks } from './views/locks.ts';
import { showMembers } from './views/members.ts';
import { clearWhy } from './views/why.ts';

const pollIntervalMs = 1_000;
const countdownIntervalMs = 100;
const leasesMax = 25;
/** The sections whose data needs a leader. */
const replicatedSections = ['lock-list', 'job-list', 'lease-list'];

const summary = byId('summary');
const errorBanner = byId('error-banner');
const view = byId('view');
const signInError = byId('sign-in-error');
const form = byId<HTMLFormElement>('sign-in');
const [pauseButton, signOutButton] = [byId<HTMLButtonElement>('pause'), byId<HTMLButtonElement>('sign-out')];
let lastStatus: ClusterStatus | undefined;
/** Id of the member that served the page. */
let ownMemberId: string | undefined;
let lastPollTime: string | undefined;
let paused = false;
const history = new RateHistory();
let leaderlessPolls = 0;
let isLoadingLeases = false;
/** Why the page last left the member that served it. */
let failoverReason = '';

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
    const status = await inSession(fetchStatus({ history: lastStatus === undefined }));
    lastStatus = status;
    recordClientUrls(status.members.flatMap(({ client_urls = [] }) => client_urls));
    ownMemberId ??= status.header.member_id;
    leaderlessPolls = findLeader(status) === undefined ? leaderlessPolls + 1 : 0;
    // This member may be cut off from a working majority.
    const isOutage = assessCluster(status, leaderlessPolls)?.severity === 'outage';
    const previous = currentOrigin();
    if (isOutage) await inSession(leaveMember('has no quorum', 'readyz'));
    if (currentOrigin() !== previous) return;
    showStatus(status);
  } catch (error) {
    if (signal.aborted) return;
    if (error instanceof ApiError && error.needsSignIn) return showSignIn();
    for (const id of [...replicatedSections, 'member-list']) markStale(id, true);
    const isUnreachable = error instanceof ApiError && error.isUnreachable;
    showError(isUnreachable ? 'is not responding' : `returned an error: ${formatError(error)}`);
    if (!isUnreachable) return showNotice(undefined);
    // Without a quorum no member is ready, but a survivor can still report on the cluster.
    for (const check of ['readyz', 'livez'] as const) if (await leaveMember('is not responding', check)) return;
    showNotice(disconnected);
  }
}

/** Returns whether a member passed the check. That may be the same member again. */
async function leaveMember(reason: string, check: 'readyz' | 'livez'): Promise<boolean> {
  const previous = currentOrigin();
  const isFound = await failOver(
    otherMembers().map(({ url }) => url),
    check,
  );
  if (previous === '') failoverReason = reason;
  return isFound;
}

function showStatus(status: ClusterStatus): void {
  lastPollTime = formatTime(Date.now());
  const [leader, notice] = [findLeader(status), assessCluster(status, leaderlessPolls)];
  const isOutage = notice?.severity === 'outage';
  showNotice(notice);
  if (isOutage) for (const id of replicatedSections) markStale(id, true);
  markStale('member-list', false);
  showMembers(status);
  showClients(status);
  if (leader !== undefined || isOutage) {
    refreshLocks(isOutage);
    refreshJobs(isOutage);
  }
  if (leader !== undefined && !isLoadingLeases) void refreshLeases();
  const responding = status.members.filter(({ report }) => report !== undefined).length;
  const leaderText = leader === undefined ? 'no leader' : `${memberName(leader)} is the leader`;
  setText(summary, `${responding} of ${status.members.length} members responding, ${leaderText}`);
  const { expired } = history.add(status, performance.now());
  showCharts(history.rates);
  showEvents(status, expired);
  showPanel(view);
  showFailover(status);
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
    setText(byId('leases-note'), formatError(error));
  } finally {
    isLoadingLeases = false;
  }
}

function showSignIn(): void {
  const wasSignedIn = isSignedIn();
  signOut();
  clearUserData();
  if (wasSignedIn) setText(signInError, 'You are signed out: the token is no longer valid.');
  setText(summary, 'Sign in to see more');
  errorBanner.hidden = true;
  showNotice(undefined);
  if (form.hidden) {
    showPanel(form);
    form.querySelector('input')?.focus();
  }
}

/** Removes everything that depends on the user's permissions, and what the user typed. */
function clearUserData(): void {
  session.abort();
  session = new AbortController();
  for (const field of view.querySelectorAll('input')) field.value = '';
  clearWhy();
  clearLocks();
  clearJobs();
  clearEvents();
  showLeases({});
  if (lastStatus !== undefined) showClients({ ...lastStatus, members: [] });
}

function showFailover({ header, members }: ClusterStatus): void {
  errorBanner.hidden = currentOrigin() === '';
  const queried = members.find(({ id }) => id === header.member_id);
  if (!errorBanner.hidden && queried !== undefined) {
    setText(errorBanner, `${ownName()} ${failoverReason}. Showing data from ${memberName(queried)}.`);
  }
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

/** Shows the error, with links to the consoles of the other members. */
function showError(problem: string): void {
  setText(summary, lastPollTime === undefined ? '' : `As of ${lastPollTime}`);
  const links = otherMembers().flatMap(({ member, url }) => {
    const link = element('a', '', memberName(member));
    link.href = new URL('/console', url).href;
    return [' ', link];
  });
  errorBanner.replaceChildren(
    element('span', '', `${ownName()} ${problem}.`),
    ...(links.length > 0 ? [' Try'] : []),
    ...links,
  );
  errorBanner.hidden = false;
}

function ownName(): string {
  const member = lastStatus?.members.find(({ id }) => id === ownMemberId);
  return member === undefined ? 'This member' : memberName(member);
}

/** Returns the other members that have an HTTP URL. */
function otherMembers(): readonly { readonly member: MemberStatus; readonly url: string }[] {
  return (lastStatus?.members ?? []).flatMap((member) => {
    const url = member.client_urls?.find((each) => /^https?:/.test(each));
    return member.id === ownMemberId || url === undefined ? [] : [{ member, url }];
  });
}

function showPanel(panel: HTMLElement): void {
  for (const each of [view, form]) each.hidden = each !== panel;
  signOutButton.hidden = !isSignedIn();
}

form.addEventListener('submit', (event) => {
  event.preventDefault();
  const data = new FormData(form);
  setText(signInError, '');
  signIn(String(data.get('name')), String(data.get('password')))
    .then(() => {
      form.reset();
      return poll();
    })
    .catch((error: unknown) => setText(signInError, formatError(error)));
});
signOutButton.addEventListener('click', () => {
  signOut();
  showSignIn();
});
pauseButton.addEventListener('click', () => {
  paused = !paused;
  pauseButton.setAttribute('aria-pressed', String(paused));
});

setInterval(() => {
  if (!paused && byId('frozen').hidden && !byId('lease-list').classList.contains('stale')) countDown();
}, countdownIntervalMs);

for (;;) {
  if (!paused && !document.hidden && form.hidden) await poll();
  await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
}
