/** The list of locks, semaphores and elections. */
import type { JSX } from 'preact';
import { formatParticipant } from '../../../client/listing/format.ts';
import type { HeldTime } from '../../../client/listing/held.ts';
import type { LockParticipant, LockQueue } from '../../../client/listing/queues.ts';
import type { LockHolder } from '../../../client/listing/read.ts';
import { leasectl } from '../actions.ts';
import { formatCount, formatTtl, truncate } from '../format.ts';
import { isHeldLong } from '../notices.ts';
import { useReading } from '../reading.ts';
import { href } from '../route.ts';
import { commandName, currentScope } from '../scope.ts';
import { holderId, isContended, type Lock, readHolders } from '../survey.ts';
import { type Kind, Listing } from './listing.tsx';
import { Command, NameLink, Table, type ViewProps } from './parts.tsx';

const participantsShownMax = 3;
const participantLengthMax = 120;

export const lockKind: Kind<Lock> = {
  title: 'Locks and elections',
  filterLabel: 'Filter by name, holder or waiter',
  select: ({ locks }) => locks,
  nameOf: ({ name }) => name,
  keywords: ({ holders, waiters }) => [...holders, ...waiters].map(formatParticipant),
  // The seconds would reorder the rows at each refresh.
  urgency: (lock) => Number(isContended(lock)) + Number(isHeldLong(lock)),
  attentionText: 'with waiters',
  prefixes: (start) => [start],
  Table: LockTable,
  Empty: () => (
    <>
      <p>No lock is held. This takes one until you press Ctrl-C:</p>
      <Command text={leasectl('lock', { name: commandName(`${currentScope().namespace}demo`) })} />
    </>
  ),
};

export function LocksView(props: ViewProps): JSX.Element {
  return <Listing kind={lockKind} {...props} />;
}

/** Returns a function that gives the times of these locks' holders, once they have been read. */
export function useHolders(queues: readonly LockQueue[]): (holder: LockParticipant) => Partial<LockHolder> {
  const key = queues.flatMap(({ holders }) => holders.map(holderId)).join();
  const { data } = useReading((isLocal) => readHolders(queues, isLocal), { key });
  return (holder) => data?.get(holderId(holder)) ?? {};
}

export function formatKind({ kind, holders, limit }: LockQueue): string {
  return limit === undefined ? kind : `semaphore ${holders.length}/${limit}`;
}

export function formatHold({ heldMs, isHeldLowerBound }: HeldTime): string {
  return heldMs === undefined ? '' : `${isHeldLowerBound ? 'at least ' : ''}${formatTtl(heldMs - (heldMs % 1_000))}`;
}

/** The times and the token are those of the first holder. */
function LockTable({ items }: { readonly items: readonly Lock[] }): JSX.Element {
  const timesOf = useHolders(items.map((lock) => ({ ...lock, holders: lock.holders.slice(0, 1) })));
  const rows = items.map((lock) => {
    const { name, holders, waiters } = lock;
    const first = holders[0] as LockParticipant;
    const times = timesOf(first);
    return {
      key: name,
      cells: [
        <NameLink name={name} href={href('lock', { name })} />,
        formatKind(lock),
        <Participants all={holders} verb="holding" />,
        <span class={isHeldLong(lock) ? 'warn' : undefined}>{formatHold(times)}</span>,
        waiters.length > 0 && <Participants all={waiters} verb="waiting" />,
        String(first.token),
        times.remaining !== undefined && formatTtl(times.remaining),
      ],
    };
  });
  return <Table id="locks" titles={['Name', 'Kind', 'Holder', 'Held', 'Waiters', 'Token', 'TTL left']} rows={rows} />;
}

function Participants({ all, verb }: { readonly all: readonly LockParticipant[]; readonly verb: string }): JSX.Element {
  const more = all.length - participantsShownMax;
  return (
    <>
      {all.slice(0, participantsShownMax).map((each) => (
        <div key={holderId(each)}>{truncate(formatParticipant(each), participantLengthMax)}</div>
      ))}
      {more > 0 && <div class="note">{`and ${formatCount(more)} more ${verb}`}</div>}
    </>
  );
}
