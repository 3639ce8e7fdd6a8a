/** The console's main loop. It polls a member every second and renders the result or the error. */

import {
  ApiError,
  type ClusterStatus,
  fetchExpiringLeases,
  fetchStatus,
  hasEnded,
  isSignedIn,
  type MemberStatus,
  signIn,
  signOut,
} from './api.ts';
import { byId, element, setText } from './dom.ts';
import type { Cause } from './events.ts';
import { currentOrigin, failBack, failOver } from './failover.ts';
import { formatDuration, formatError, memberName } from './format.ts';
import { RateHistory } from './rates.ts';
import { showCharts } from './views/charts.ts';
import { showClients } from './views/clients.ts';
import { clearEvents, recordExpiries, recordReleases, showEvents } from './views/events.ts';
import { clearJobs, refreshJobs } from './views/jobs.ts';
import { countDown, type RemovedLease, showLeases } from './views/leases.ts';
import { clearLocks, refreshLocks } from './views/locks.ts';
import { findLeader, showMembers } from './views/members.ts';
import { clearWhy, showWhy } from './views/why.ts';
import { fetchCause } from './why.ts';

const pollIntervalMs = 1_000;
const countdownIntervalMs = 100;
const leasesMax = 25;
/** The maximum number of leases that are looked up per poll after they have left the table. */
const lookupsPerPollMax = 10;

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
/**
 * Expired leases that have no event yet. An event is created when the members' expiry counters rise, which may be a
 * poll or two after the lease has left the table.
 */
let pendingExpiries: readonly RemovedLease[] = [];
/** How long a lease stays in `pendingExpiries` after it has left the table. */
const pendingMsMax = 3_000;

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
    lastStatus = await inSession(fetchStatus({ history: lastStatus === undefined }));
    ownMemberId ??= lastStatus.header.member_id;
    lastPollTime = new Date().toLocaleTimeString('en-GB');
    showMembers(lastStatus);
    showClients(lastStatus);
    const leader = findLeader(lastStatus);
    const responding = lastStatus.members.filter(({ report }) => report !== undefined).length;
    if (leader !== undefined) {
      refreshLocks();
      refreshJobs();
    }
    const leaderText = leader === undefined ? 'no leader' : `${memberName(leader)} is the leader`;
    setText(summary, `${responding} of ${lastStatus.members.length} members responding, ${leaderText}`);
    const rates = history.add(lastStatus, performance.now());
    const sinceMs = performance.now() - pendingMsMax;
    pendingExpiries = [...pendingExpiries, ...(await inSession(refreshLeases()))].filter(
      ({ removedAtMs }) => removedAtMs > sinceMs,
    );
    recordExpiries(rates, pendingExpiries.slice(0, rates.expired));
    pendingExpiries = pendingExpiries.slice(rates.expired);
    showCharts(history.rates);
    showEvents(lastStatus);
    showPanel(view);
    showFailover(lastStatus);
    showFreeze(lastStatus);
  } catch (error) {
    if (signal.aborted) return;
    if (error instanceof ApiError && error.needsSignIn) showSignIn();
    else {
      showError(error);
      if (error instanceof ApiError && error.isUnreachable) await failOver(otherMembers().map(({ url }) => url));
    }
  }
}

/** Updates the lease table, records the leases that clients released, and returns those that expired. */
async function refreshLeases(): Promise<readonly RemovedLease[]> {
  try {
    const removed = showLeases(await inSession(fetchExpiringLeases(leasesMax))).slice(0, lookupsPerPollMax);
    const ended = await inSession(Promise.all(removed.map(({ id }) => hasEnded(id))));
    const endedLeases = removed.filter((_lease, index) => ended[index]);
    const causes = await inSession(Promise.all(endedLeases.map(({ id }) => fetchCause(id))));
    const endedBy = (cause: Cause): RemovedLease[] => endedLeases.filter((_lease, index) => causes[index] === cause);
    for (const cause of ['revoked', 'deleted'] as const) recordReleases(cause, endedBy(cause));
    return endedLeases.filter(({ isDue }, index) =>
      causes[index] === undefined ? isDue : causes[index] === 'expired',
    );
  } catch (error) {
    if (!(error instanceof ApiError) || error.needsSignIn) throw error;
    showLeases({});
    // Members before 0.5.0 refuse the whole list.
    const message =
      error.status === 403
        ? 'You may not read the keys of these leases: sign in as root, or as a user who may.'
        : error.message;
    setText(byId('leases-note'), message);
    return [];
  }
}

function showSignIn(): void {
  const wasSignedIn = isSignedIn();
  signOut();
  clearUserData();
  if (wasSignedIn) setText(signInError, 'You are signed out: the token is no longer valid.');
  setText(summary, 'Sign in to see more');
  errorBanner.hidden = true;
  if (form.hidden) {
    showPanel(form);
    form.querySelector('input')?.focus();
  }
}

/** Removes everything that depends on the user's permissions, and what the user typed. */
function clearUserData(): void {
  session.abort();
  session = new AbortController();
  pendingExpiries = [];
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
    setText(errorBanner, `${ownName()} is not responding. Showing data from ${memberName(queried)}.`);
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
function showError(error: unknown): void {
  setText(summary, lastPollTime === undefined ? '' : `As of ${lastPollTime}`);
  const links = otherMembers().flatMap(({ member, url }) => {
    const link = element('a', '', memberName(member));
    link.href = new URL('/console', url).href;
    return [' ', link];
  });
  const isUnreachable = error instanceof ApiError && error.isUnreachable;
  errorBanner.replaceChildren(
    element(
      'span',
      '',
      `${ownName()} ${isUnreachable ? 'is not responding' : `returned an error: ${formatError(error)}`}.`,
    ),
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
byId('why-form').addEventListener('submit', (event) => {
  event.preventDefault();
  void showWhy();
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
  if (!paused && byId('frozen').hidden) countDown();
}, countdownIntervalMs);

for (;;) {
  if (!paused && !document.hidden && form.hidden) await poll();
  await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
}
