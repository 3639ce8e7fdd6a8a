/** Planted bugs in the rules for tokens and locks after a loss of history. */
import { type Edit, edit, type Mutant } from '../mutant.ts';

const skips = 'src/core/node/leader/skips.ts';
const clocks = 'src/core/node/leader/clock-revision.ts';
const recovery = 'src/core/node/recovery.ts';
const wait = 'src/core/state/recovery-wait.ts';

/** Without a `scenario`, the enrollment simulation must find it. */
function mutant(id: string, what: string, caughtBy: string, change: Edit, scenario?: string): Mutant {
  const searches = [scenario === undefined ? 'enrollment' : (`scenario:${scenario}` as const)] as const;
  return { id, what, edits: [change], caughtBy: caughtBy.split(' '), searches };
}

export const lostHistoryMutants: readonly Mutant[] = [
  mutant(
    'LH1',
    'small revisions stay',
    'S15',
    edit(skips, '= !startsAtClock && revision <', '= revision <'),
    'small-revisions',
  ),
  mutant(
    'LH2',
    'only a leader that knows of a loss moves up to the clock',
    'S15',
    edit(skips, 'if (staysSmall && !isLoss) return [];', 'if (!isLoss && revision > newRevision) return [];'),
  ),
  mutant(
    'LH3',
    'a leader trusts its own clock',
    'S15',
    edit(skips, '[...clocks.values()];', '[...clocks.values()].slice(0, 1);'),
  ),
  mutant(
    'LH4',
    'writes precede the skip of their term',
    'S15 S16',
    edit(skips, 'if (machine.appliedTerm < term) return false;', 'if (machine.appliedTerm < term) return true;'),
  ),
  mutant(
    'LH5',
    'a recovery takes the earlier of two clocks',
    'S15',
    edit(clocks, 'usable[Math.floor(usable.length / 2)]', 'usable[Math.ceil(usable.length / 2) - 1]'),
  ),
  mutant(
    'LH6',
    'a single clock may jump by any distance',
    'S15',
    edit(clocks, 'usable.length > 1 ||', 'usable.length > 0 ||'),
    'lone-clock-is-ahead',
  ),
  mutant(
    'LH7',
    '--bump-revision replaces the clock',
    'S15',
    edit(skips, 'clockMs === undefined || staysSmall ?', 'clockMs === undefined || isChosen ?'),
    'bump-below-clock',
  ),
  mutant(
    'LH8',
    'a recovered cluster skips only at elections',
    'S17',
    edit(skips, "get('recoveryRevision') > 0", "get('recoveryRevision') < 0"),
  ),
  mutant(
    'LH9',
    'a recovery does not wait',
    'S16',
    edit(wait, '  if (leftMs === 0) return undefined;', '  if (leftMs >= 0) return undefined;'),
  ),
  mutant('LH10', 'the TTL of an ended lock is forgotten', 'S16', edit(recovery, '?? this.#recordLockTtl(machine)', '')),
  mutant(
    'LH11',
    'the TTL of an idle session does not count',
    'S16',
    edit(wait, 'leasedKeysMs, longest.keylessMs,', 'leasedKeysMs,'),
  ),
  mutant(
    'LH12',
    'a session from before the recovery can be renewed',
    'S16',
    edit(wait, "return lessor.grantedMsAt(slot) <= scalars.get('waitTotalMs');", 'return false;'),
  ),
  mutant('LH13', 'a copied directory does not wait', 'S16', edit(recovery, ' || this.#options?.isCopy() === true', '')),
  mutant(
    'LH14',
    'the time that is left is recorded only at the end, so that a restart begins the wait again',
    'V15',
    edit(recovery, 'leftMs === 0 || storedMs - leftMs >= recordIntervalMs', 'leftMs === 0'),
  ),
  mutant(
    'LH15',
    "a cluster that starts over with etcd's flags does not wait",
    'S16',
    edit(recovery, 'isLoss || predecessor?.mayBeElsewhere === true', 'isLoss'),
    'new-cluster-waits',
  ),
  mutant(
    'LH16',
    "a lock that a local cluster's predecessor held does not count",
    'S16',
    edit(recovery, 'predecessor?.locksLeftMs() ?? 0', '0'),
    'predecessor-held-lock',
  ),
  mutant(
    'LH17',
    'a start-over waits only for our own default TTL',
    'S16',
    edit(recovery, '? unknownLockTtlMs : 0', '? 0 : 0'),
    'start-over-waits',
  ),
  mutant(
    'LH18',
    'only keys in the form of our locks wait',
    'S16',
    edit(wait, "leftMs > scalars.get('leasedKeysFreeAtMs')", 'false'),
    'leased-key-as-lock',
  ),
  mutant(
    'LH19',
    'a restored lock expires by its checkpoint',
    'S16',
    edit(wait, 'if (lessor.remainingMsAt(slot) > 0)', 'if (lessor.remainingMsAt(slot) < 0)'),
    'checkpointed-lock',
  ),
  mutant(
    'LH20',
    'a lock whose key was restored can be acquired again',
    'S16',
    edit(wait, 'if (someLeasedPut(command, putsLockKey))', "if (command.type === 'put' && putsLockKey(command))"),
    'restored-key-is-reacquired',
  ),
];
