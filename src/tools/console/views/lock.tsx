/** One lock: its holders, each of which can be ended, its waiters, who held it when, and the diagnosis. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatParticipant } from '../../../client/listing/format.ts';
import { endHolder } from '../actions.ts';
import { formatCount, formatId, formatQuantity, formatTtl } from '../format.ts';
import { useReading } from '../reading.ts';
import { href } from '../route.ts';
import { currentScope, shownName } from '../scope.ts';
import { holderId, type Lock, type LockState, readLock } from '../survey.ts';
import type { Explanation } from '../why.ts';
import { ActionButton } from './dialog.tsx';
import { formatHold, formatKind, useHolders } from './locks.tsx';
import { paginate, Section, Table, type ViewProps } from './parts.tsx';
import { Timeline } from './timeline.tsx';
import { Diagnosis, useExplanation } from './why.tsx';

export function LockView({ route: { name, page }, status }: ViewProps): JSX.Element {
  // The explanation can take seconds if a member is down, so the holders are read apart from it.
  const state = useReading<LockState>((isLocal, previous) => readLock(name, isLocal, previous));
  const explanation = useExplanation([name], status, true);
  const lock = state.data?.lock;
  const { namespace } = currentScope();
  const where = namespace === '' ? '' : ` in the namespace ${namespace}`;
  const note = lock && `${formatKind(lock)}, ${formatQuantity(lock.waiters.length, 'waiter')}`;
  return (
    <>
      <Section isMain title={shownName(name)} reading={state} note={note}>
        {lock === undefined ? <p class="empty">{`Nobody holds this lock${where}.`}</p> : <Holders lock={lock} />}
        {lock?.blockedBy !== undefined && <p class="hint">{`Go's mutex would still wait for ${lock.blockedBy}.`}</p>}
      </Section>
      {lock !== undefined && lock.waiters.length > 0 && (
        <Section title="Waiters" reading={state} note="In the order in which they get it">
          <Waiters lock={lock} page={page} explanation={explanation.data} />
        </Section>
      )}
      <Timeline reading={explanation} />
      <Diagnosis reading={explanation} />
    </>
  );
}

function Holders({ lock }: { readonly lock: Lock }): JSX.Element {
  const [page, setPage] = useState('');
  const { items, pager } = paginate(lock.holders, page, setPage);
  const timesOf = useHolders([{ ...lock, holders: items }]);
  const rows = items.map((holder) => {
    const [times, lease] = [timesOf(holder), formatId(String(holder.lease))];
    return {
      key: holderId(holder),
      cells: [
        <strong>{formatParticipant(holder)}</strong>,
        formatHold(times),
        String(holder.token),
        <a href={href('why', { name: lease })}>{lease}</a>,
        times.remaining !== undefined && formatTtl(times.remaining),
        <ActionButton action={endHolder(lock, holder)} />,
      ],
    };
  });
  return (
    <>
      <Table id="holders" titles={['Holder', 'Held', 'Token', 'Lease', 'TTL left', 'Action']} rows={rows} />
      {pager}
    </>
  );
}

interface WaitersProps {
  readonly lock: Lock;
  readonly page: string;
  readonly explanation: Explanation | undefined;
}

function Waiters({ lock, page, explanation }: WaitersProps): JSX.Element {
  const { items, pager } = paginate([...lock.waiters.entries()], page);
  const timed = explanation?.type === 'key' ? explanation.waiting : [];
  const rows = items.map(([index, waiter]) => {
    const { atMs } = timed.find(({ token }) => token === waiter.token)?.enteredAt ?? {};
    return {
      key: holderId(waiter),
      cells: [
        formatParticipant(waiter),
        formatCount(index + 1),
        atMs !== undefined && formatHold({ heldMs: Math.max(0, Date.now() - atMs) }),
        String(waiter.token),
      ],
    };
  });
  return (
    <>
      <Table id="waiters" titles={['Waiter', 'Position', 'Waiting', 'Token']} rows={rows} />
      {pager}
    </>
  );
}
