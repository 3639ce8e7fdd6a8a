/** Draws who waited for a lock and held it when, and which holds were lost, from the history that the cluster keeps. */
import type { JSX } from 'preact';
import { formatParticipant } from '../../../client/listing/format.ts';
import { mayHaveBeenGone } from '../../diagnosis/hold-conclusions.ts';
import { formatTime } from '../format.ts';
import { describeRecordedLoss } from '../loss-sentences.ts';
import type { Reading } from '../reading.ts';
import type { Explanation } from '../why.ts';
import { Section } from './parts.tsx';

const lanesMax = 12;
/** Of the current holders, and of the waiters. */
const currentMax = 8;
const spanMsMin = 10_000;

/** One request for the lock. Without `grantedMs` it still waits, and without `endedMs` it has not ended. */
interface Turn {
  readonly who: string;
  readonly token: bigint;
  readonly enteredMs: number;
  readonly grantedMs: number | undefined;
  readonly endedMs: number | undefined;
  /** Why the holder lost the lock. */
  readonly loss: string | undefined;
  /** Its lease expired without a renewal after its turn came, so it may have died while it waited. */
  readonly isUnconfirmed?: boolean;
}

/** Leaves out the requests whose times the members no longer know. */
function findTurns(explanation: Explanation | undefined): readonly Turn[] {
  // The holds of a job's lock do not show whether its runs have succeeded.
  if (explanation?.type !== 'key' || explanation.job !== undefined) return [];
  const { past = [], present = [] } = Object.groupBy(explanation.holders, ({ holder }) =>
    holder.toRevision === undefined ? 'present' : 'past',
  );
  const holds = [...past, ...present.slice(0, currentMax)].flatMap(({ holder, explanation: ofLease }): Turn[] => {
    const { identity = {}, lease, token, cause, toRevision, hasWaited, enteredAt, acquiredAt, endedAt } = holder;
    const grantedMs = acquiredAt?.atMs ?? (toRevision === undefined ? Date.now() - (holder.heldMs ?? 0) : undefined);
    if (grantedMs === undefined || (toRevision !== undefined && endedAt === undefined)) return [];
    const enteredMs = hasWaited ? (enteredAt?.atMs ?? grantedMs) : grantedMs;
    const loss = describeRecordedLoss(identity) ?? (cause === 'expired' ? 'Its lease expired.' : undefined);
    const isUnconfirmed = cause === 'expired' && mayHaveBeenGone(holder, ofLease?.nowMs ?? 0, ofLease?.timeline);
    const who = formatParticipant({ ...identity, lease });
    return [{ who, token, enteredMs, grantedMs, endedMs: endedAt?.atMs, loss, isUnconfirmed }];
  });
  const waits = explanation.waiting.slice(0, currentMax).flatMap(({ identity, lease, token, enteredAt }): Turn[] => {
    const open = { grantedMs: undefined, endedMs: undefined, loss: undefined };
    const who = formatParticipant({ ...identity, lease });
    return enteredAt === undefined ? [] : [{ who, token, enteredMs: enteredAt.atMs, ...open }];
  });
  return [...holds, ...waits];
}

/** A process has one lane, and more if its requests overlap. The lanes of the latest requests are kept. */
function toLanes(turns: readonly Turn[]): readonly (readonly Turn[])[] {
  const lanes: Turn[][] = [];
  for (const turn of turns.toReversed()) {
    const lane = lanes.find(([next]) => next?.who === turn.who && (turn.endedMs ?? Infinity) <= next.enteredMs);
    if (lane !== undefined) lane.unshift(turn);
    else if (lanes.length < lanesMax || turn.endedMs === undefined) lanes.unshift([turn]);
  }
  return lanes;
}

function describeTurn({ who, token, enteredMs, grantedMs, endedMs, loss = '', isUnconfirmed }: Turn): string {
  if (grantedMs === undefined) return `${who} has waited since ${formatTime(enteredMs)}.`;
  const wait = enteredMs < grantedMs ? ` after waiting from ${formatTime(enteredMs)}` : '';
  const end = endedMs === undefined ? 'now' : formatTime(endedMs);
  if (isUnconfirmed) {
    const doubt = 'It showed no sign of life in that time, so it may have died while it waited.';
    return `${who} had its turn from ${formatTime(grantedMs)} until its lease expired at ${end}${wait}. ${doubt}`;
  }
  return `${who} held it with the token ${token} from ${formatTime(grantedMs)} until ${end}${wait}. ${loss}`.trim();
}

export function Timeline({ reading }: { readonly reading: Reading<Explanation> }): JSX.Element | null {
  const lanes = toLanes(findTurns(reading.data));
  if (lanes.length === 0) return null;
  const nowMs = reading.atMs;
  const startMs = Math.min(nowMs - spanMsMin, ...lanes.flat().map(({ enteredMs }) => enteredMs));
  const percent = (ms: number): string => `${(100 * Math.max(0, ms)) / (nowMs - startMs)}%`;
  const place = (fromMs: number, toMs = nowMs): Record<string, string> => ({
    left: percent(fromMs - startMs),
    width: percent(toMs - fromMs),
  });
  const legend = (
    <ul class="legend">
      <li class="held">held</li>
      <li class="waited">waited</li>
      <li class="lost">lost, or ended by an operator</li>
      {lanes.flat().some(({ isUnconfirmed }) => isUnconfirmed) && (
        <li class="unconfirmed">its turn, but it may have died before</li>
      )}
    </ul>
  );
  return (
    <Section title="Who held it when" reading={reading} controls={legend}>
      <div id="timeline" class="card">
        {lanes.map((lane) => (
          <div key={lane[0]?.token} class="lane">
            <span title={lane[0]?.who}>{lane[0]?.who}</span>
            <div class="track">
              {lane.map((turn) => {
                const { token, enteredMs, grantedMs, endedMs, loss, isUnconfirmed } = turn;
                const look = isUnconfirmed ? 'unconfirmed' : loss ? 'held lost' : 'held';
                return (
                  <span key={token} role="img" title={describeTurn(turn)} aria-label={describeTurn(turn)}>
                    {enteredMs !== grantedMs && <i class="waited" style={place(enteredMs, grantedMs)} />}
                    {grantedMs !== undefined && <i class={look} style={place(grantedMs, endedMs)} />}
                  </span>
                );
              })}
            </div>
          </div>
        ))}
        <div class="lane">
          <span />
          <div class="axis">
            {[0, 0.5, 1].map((part) => (
              <span key={part}>{formatTime(startMs + part * (nowMs - startMs))}</span>
            ))}
          </div>
        </div>
      </div>
    </Section>
  );
}
