/**
 * The bugs that the stored regression inputs found. Each input is the only search of its bug, so
 * `npm run mutants -- --hunt=regression` fails when an input no longer reaches the case for which it was kept. Some
 * bugs were in the simulator, and made it reject a correct run.
 */
import { type Edit, edit, type Mutant } from '../mutant.ts';
import { clientMutants } from './client.ts';
import { leaseStateMutants } from './lease-state.ts';

const leaderMonitor = 'src/core/node/health/leader-monitor.ts';

type Bug = Pick<Mutant, 'what' | 'edits' | 'caughtBy'>;

function pair(id: string, input: string, { what, edits, caughtBy }: Bug): Mutant {
  return { id, what, edits, caughtBy, searches: [`regression:${input}`] };
}

function bug(what: string, invariant: string, ...edits: Edit[]): Bug {
  return { what, edits, caughtBy: [invariant] };
}

/** Returns a bug that a random search must find as well. */
function sameAs(id: string, catalog: readonly Mutant[]): Bug {
  const mutant = catalog.find((each) => each.id === id);
  if (mutant === undefined) throw new Error(`${id} is not a mutant`);
  return mutant;
}

export const regressionMutants: readonly Mutant[] = [
  pair(
    'G1',
    'V2-60',
    bug(
      'a member that lost its last acknowledged WAL write as torn requests no snapshot',
      'V2',
      edit(
        'src/core/raft/follower.ts',
        "      raft.send({ type: 'heartbeatReply', from, to: message.from, term, round: 0, needsSnapshot: true });\n",
        '',
      ),
    ),
  ),
  pair(
    'G2',
    'V6-2',
    bug(
      'a follower retries a rejected query at once instead of at the next tick',
      'V6',
      edit('src/core/node/requests/lease-queries.ts', 'this.#rejected.push(query)', 'this.#unsent.push(query)'),
    ),
  ),
  pair('G3', 'L4-11', sameAs('M90', leaseStateMutants)),
  pair('G4', 'holders-381', sameAs('H8', clientMutants)),
  pair(
    'G5',
    'peer-pong-from-the-future',
    bug(
      'a pong with an impossible time is measured as a round trip',
      'fuzz',
      edit('src/transport/peer/channel.ts', 'if (sentMs < 0 || sentMs > nowMs)', 'if (false)'),
    ),
  ),
  pair(
    'G6',
    'V13-23f',
    bug(
      'a member that was cut off serves again as soon as one slow round trip succeeds',
      'V13',
      edit('src/core/node/health/cut-off.ts', 'addMs(nowMs, returnDelayTimeouts * this.#timeoutMs)', 'nowMs'),
    ),
  ),
  pair(
    'G7',
    'V13-5',
    bug(
      'followers try to replace a slow leader at different times, and ignore it for too long',
      'V13',
      edit(leaderMonitor, 'if (peers.get(this.#raft.leader)?.wasTimelyLately === false)', 'if (false)'),
      edit(leaderMonitor, 'ignoreIntervals = 3', 'ignoreIntervals = reportsPerTimeout'),
      edit(leaderMonitor, 'retryIntervals = reportsPerTimeout', 'retryIntervals = 4 * reportsPerTimeout'),
    ),
  ),
  pair(
    'G8',
    'W3-104e0',
    bug(
      'the simulated watch client pauses after every read, however small',
      'W3',
      edit('test/sim/clients/watch-client.ts', 'if (leftBytes > 0)', 'if (false)'),
    ),
  ),
  pair(
    'G9',
    'L16-9',
    bug(
      'the L16 check compares what a member recorded while its memory was corrupt with a later entry',
      'L16',
      edit(
        'test/sim/checks/lease/lease-end-checks.ts',
        '  skip(history: LeaseHistory): void {\n    this.#checkedCounts.set(history, history.count);',
        '  skip(history: LeaseHistory): void {',
      ),
    ),
  ),
  pair(
    'G10',
    'R13-bb2637d0c435',
    bug(
      'the fault that deletes a WAL segment may delete the record of an interrupted repair instead',
      'R13',
      edit('test/sim/faults/corruption.ts', '.filter((name) => name !== repairJournalName)', ''),
    ),
  ),
  pair(
    'G11',
    'L3-1',
    bug(
      "the model of a member's clock counts a pause between its boot and its first turn as a stall",
      'L3',
      edit('test/sim/checks/checks.ts', 'if (this.#times.hasStarted(id)) this', 'this'),
    ),
  ),
];
