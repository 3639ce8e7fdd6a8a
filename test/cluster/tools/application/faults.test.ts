/** A fault hits a lock only if its copy holds it, however late an overloaded machine delivers grants and releases. */
import { expect, test } from 'vitest';
import { injectFault } from '../../../../cluster/chaos/application/faults.ts';
import { Kinds } from '../../../../cluster/chaos/application/kinds.ts';
import { LockTracker } from '../../../../cluster/chaos/application/locks.ts';
import { Plan } from '../../../../cluster/chaos/application/plan.ts';
import { ProbeFiles } from '../../../../cluster/chaos/application/probe-files.ts';
import { tempDir } from '../../../support/temp.ts';

/** In the cluster, copy 1 holds a lock until the fault has begun. Its key then ends with `cause`. */
async function pauseHolder({ isKnown = true, releasesFirst = false, cause = 'expired' }) {
  const probe = new ProbeFiles(tempDir());
  probe.create();
  probe.write('flags', 'probed');
  if (isKnown) probe.write('held', 5n, { copy: 1, sinceMs: 0 });
  const kinds = new Kinds({ only: [], skipped: [] });
  const locks = new LockTracker({ onAcquired: ({ subject }) => kinds.of(subject), onEnded() {} });
  const value = Buffer.from(JSON.stringify({ client: 'leasehold', host: 'web', pid: 1 }));
  locks.put({ keyText: 'a/1', lease: 1n, value, createRevision: 5n }, 0);
  const copy = {
    isSuspended: false,
    suspend() {
      if (releasesFirst) probe.remove('held', 5n);
      copy.isSuspended = true;
    },
    resume: () => (copy.isSuspended = false),
    heal() {},
  };
  const stop = new AbortController();
  const plan = new Plan(['pause-holder'], kinds, 1n);
  let polls = 0;
  // The run ends after the fault, or when it has looked for a holder a few times.
  probe.list = () => {
    if (++polls === 5) stop.abort();
    return [];
  };
  await injectFault(plan.next(), {
    copies: [copy],
    observer: { locks, kinds, ownerOf: async () => copy, stillHolds: async () => true, ttlMs: async () => 1_000 },
    probe,
    plan,
    stop: stop.signal,
    begin() {
      locks.delete('a/1', cause, 1);
      stop.abort();
    },
    note() {},
  });
  expect(copy.isSuspended).toBe(false);
  return plan.describeGap() === undefined;
}

test.each([
  ['hits a copy whose lock then expires', {}, true],
  ['does not hit a copy that has not learned of its lock yet', { isKnown: false }, false],
  ['does not hit a copy that begins its release before the signal arrives', { releasesFirst: true }, false],
  ['does not hit a copy whose release arrives after the signal', { cause: 'deleted' }, false],
])('a pause %s', async (_, conditions, isHit) => {
  expect(await pauseHolder(conditions)).toBe(isHit);
});
