/**
 * The frame of the page: the header, the notices, the navigation, and the view that the address names.
 * - `connection` has the cluster's status, which is polled, and the state of the sign-in (`connection.ts`).
 * - A *notice* describes a problem and its remedy. The *banner* says which member the page uses, and why.
 * - The *survey* has all locks, jobs and groups of partitions that the user may read (`survey.ts`).
 * - `useReading(read)` repeats a read while the page is shown. With `isLocal`, the cluster has no quorum.
 */
import type { ComponentType, JSX } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { leasectl } from '../actions.ts';
import { type ClusterStatus, type ExpiringLeases, fetchExpiringLeases, isSignedIn } from '../api.ts';
import { findLeader, type Notice } from '../availability.ts';
import { connection, togglePause } from '../connection.ts';
import { EventLog } from '../event-log.ts';
import { formatCount, formatTime, formatUser, formatZone, memberName, shorten } from '../format.ts';
import {
  clusterNotices,
  frozenLeftMs,
  isHeldLong,
  isTroubledGroup,
  isTroubledJob,
  renewalNotices,
  workNotices,
} from '../notices.ts';
import { type Reading, useReading } from '../reading.ts';
import { currentRoute, href, type Route, type View } from '../route.ts';
import { currentScope, withNamespace } from '../scope.ts';
import { form, isFormShown, leave, toggleForm } from '../sign-in.ts';
import { type Survey, takeSurvey } from '../survey.ts';
import { ActionDialog } from './dialog.tsx';
import { EventsView } from './events.tsx';
import { GroupView } from './group.tsx';
import { JobView } from './job.tsx';
import { JobsView } from './jobs.tsx';
import { LeasesView } from './leases.tsx';
import { LockView } from './lock.tsx';
import { LocksView } from './locks.tsx';
import { MembersView } from './members.tsx';
import { Notices } from './notices.tsx';
import { Overview } from './overview.tsx';
import { PartitionsView } from './partitions.tsx';
import type { ViewProps } from './parts.tsx';
import { SignIn } from './sign-in.tsx';
import { WhyForm, WhyView } from './why.tsx';

/** How many of the leases that expire next are read, and how often. */
const leasesMax = 25;
const leasesIntervalMs = 500;
const prefixOfAllKeys = '';

const views: Readonly<Record<View, ComponentType<ViewProps>>> = {
  '': Overview,
  locks: LocksView,
  lock: LockView,
  jobs: JobsView,
  job: JobView,
  partitions: PartitionsView,
  group: GroupView,
  members: MembersView,
  leases: LeasesView,
  events: EventsView,
  why: WhyView,
};

/** Each tab has its title, the view that it opens, and the view of a single item, under which it stays selected. */
const tabs: readonly (readonly [string, View, View?])[] = [
  ['Overview', ''],
  ['Locks', 'locks', 'lock'],
  ['Jobs', 'jobs', 'job'],
  ['Partitions', 'partitions', 'group'],
  ['Members', 'members'],
  ['Leases', 'leases'],
  ['Events', 'events'],
];

export function App(): JSX.Element {
  const { status, notice, userEpoch } = connection;
  return (
    <>
      <Header />
      {status === undefined ? (
        <>
          <Notices notices={notice === undefined ? [] : [notice]} isOpen />
          <Banner />
          {isFormShown() && <SignIn />}
        </>
      ) : (
        <Session key={userEpoch} status={status} />
      )}
    </>
  );
}

function Header(): JSX.Element {
  const { isPaused, status } = connection;
  const { user, namespace } = currentScope();
  // Opening the form forgets the user, but the button must stay, because it also closes the form.
  const isKnownByCertificate = (user !== '' && !isSignedIn()) || form.isRequested;
  return (
    <header>
      <a class="brand" href={href('')}>
        leasehold
      </a>
      <p id="summary" role="status">
        {describeConnection()}
      </p>
      <span id="user">{`${formatUser(user)}${namespace === '' ? '' : `, in the namespace ${shorten(namespace)}`}`}</span>
      {status !== undefined && <small id="zone">{`Times are in ${formatZone()}`}</small>}
      {status !== undefined && (
        <button id="pause" type="button" aria-pressed={isPaused} onClick={togglePause}>
          {isPaused ? 'Resume updates' : 'Pause updates'}
        </button>
      )}
      {isSignedIn() && (
        <button id="sign-out" type="button" onClick={leave}>
          Sign out
        </button>
      )}
      {isKnownByCertificate && (
        <button id="change-user" type="button" aria-pressed={form.isRequested} onClick={toggleForm}>
          Use a password
        </button>
      )}
    </header>
  );
}

function describeConnection(): string {
  const { status, isConnected, isPaused, polledAtMs, notice, banner } = connection;
  if (isFormShown() && status === undefined) return 'Sign in to see more';
  if (status === undefined) return (notice ?? banner) === undefined ? 'Connecting …' : '';
  if (isPaused) return `Not updated since ${formatTime(polledAtMs)}`;
  if (!isConnected) return `As of ${formatTime(polledAtMs)}`;
  const [leader, responding] = [findLeader(status), status.members.filter(({ report }) => report !== undefined)];
  const leaderText = leader === undefined ? 'no leader' : `${memberName(leader)} is the leader`;
  return `${responding.length} of ${status.members.length} members responding, ${leaderText}`;
}

function Banner(): JSX.Element | null {
  if (connection.banner === undefined) return null;
  const { text, links = [] } = connection.banner;
  return (
    <p id="error-banner" role="alert">
      {text}
      {links.length > 0 && ' Try'}
      {links.map(({ name, url }) => [
        ' ',
        <a key={url} href={new URL(`/console${location.hash}`, url).href}>
          {name}
        </a>,
      ])}
    </p>
  );
}

/**
 * The page of one user. It reads the data that all views share, derives the notices, and shows the selected view. `App`
 * gives it a new key when the user or their permissions change, which discards all its state.
 */
function Session({ status }: { readonly status: ClusterStatus }): JSX.Element {
  const route = withNamespace(currentRoute());
  const [log] = useState(() => new EventLog());
  useEffect(() => () => log.close(), []);
  const survey = useReading<Survey>((isLocal, previous) => takeSurvey(prefixOfAllKeys, isLocal, previous));
  const readLeases = async (isLocal: boolean, previous: ExpiringLeases = {}): Promise<ExpiringLeases> => {
    if (isLocal) return previous;
    const leases = await fetchExpiringLeases(leasesMax);
    // A lease that has left the list may have expired, which the log of events looks up.
    log.compare(previous, leases);
    return leases;
  };
  const leases = useReading(readLeases, { intervalMs: leasesIntervalMs });
  const events = useMemo(() => log.update(status), [status]);
  const notices = useNotices(status, survey.data, leases);
  // This omits the filter and the page number, so that changing those keeps the view's state and the focus.
  const viewKey = href(route.view, { name: route.name, namespace: route.namespace });
  const main = useFocusOnChange(viewKey);
  const Current = views[route.view];
  return (
    <>
      <div class="bar">
        <Navigation route={route} survey={survey.data} />
        <WhyForm key={viewKey} route={route} />
      </div>
      <Notices notices={notices} isOpen={route.view === ''} />
      <Banner />
      <main id="view" tabIndex={-1} ref={main}>
        <Current key={viewKey} {...{ route, status, survey, leases, events }} isWell={notices.length === 0} />
      </main>
      <ActionDialog />
    </>
  );
}

/** Lists the problems of the cluster, and then those of the applications. */
function useNotices(status: ClusterStatus, survey: Survey | undefined, leases: Reading<ExpiringLeases>): Notice[] {
  const isFrozen = frozenLeftMs(status) > 0;
  const ofRenewals = useMemo(
    () => (survey && leases.data ? renewalNotices(survey, leases.data, leases.atMs, isFrozen) : []),
    [survey, leases.data, isFrozen],
  );
  const ofWork = useMemo(() => (survey ? workNotices(survey) : []), [survey]);
  const { notice: availability, isConnected } = connection;
  const notices = availability ? [withDoctorCommand(availability)] : [];
  if (isConnected) notices.push(...clusterNotices(status));
  // During an outage every job becomes overdue, and no remedy works.
  return availability?.severity === 'outage' ? notices : [...notices, ...ofRenewals, ...ofWork];
}

/** A notice without steps, such as that of an election, needs nothing from the operator. */
function withDoctorCommand(notice: Notice): Notice {
  return notice.steps === undefined ? notice : { ...notice, command: leasectl('doctor') };
}

/**
 * When the view changes, the link or form that had the focus disappears. This moves the focus to the new view, so that
 * the keyboard continues there. On the first render, it does so only after the sign-in form, which a user who is
 * signed in has just used.
 */
function useFocusOnChange(viewKey: string): { current: HTMLElement | null } {
  const [main, isFirst] = [useRef<HTMLElement>(null), useRef(true)];
  useLayoutEffect(() => {
    if (!isFirst.current || isSignedIn()) main.current?.focus({ preventScroll: true });
    isFirst.current = false;
    scrollTo(0, 0);
  }, [viewKey]);
  return main;
}

function Navigation({ route, survey }: { readonly route: Route; readonly survey: Survey | undefined }): JSX.Element {
  const problems: Partial<Record<View, number | undefined>> = {
    locks: survey?.locks.filter(isHeldLong).length,
    jobs: survey?.jobs.filter(isTroubledJob).length,
    partitions: survey?.groups.filter(isTroubledGroup).length,
  };
  return (
    <nav aria-label="Views">
      {tabs.map(([title, view, single]) => (
        <a
          key={view}
          href={href(view)}
          aria-current={route.view === view || route.view === single ? 'page' : undefined}
        >
          {title}
          {(problems[view] ?? 0) > 0 && (
            <span class="count" title="With problems">
              {formatCount(problems[view] ?? 0)}
            </span>
          )}
        </a>
      ))}
    </nav>
  );
}
