/** Planted bugs of what is left of a lease when its leader changes. */
import { edit, type Mutant } from './mutant.ts';

const duty = 'src/node/leader-duties.ts';
const timeLeft = 'src/primary/time-left.ts';
const reign = 'src/primary/reign.ts';

export const timeLeftMutants: readonly Mutant[] = [
  {
    id: 'T1',
    what: 'a leader that told a successor what is left of leases goes on answering renewals',
    edits: [edit(duty, '    if (this.#isPaused()) return [];\n', '')],
    caughtBy: ['L1', 'L6', 'L3'],
    hunts: ['sim:leases', 'sim:usual'],
  },
  {
    id: 'T2',
    what: 'what a leader told counts whoever led since',
    edits: [
      edit(
        timeLeft,
        'if (this.#toldEnd?.index !== before.index || this.#toldEnd.term !== before.term) this.#toldEnd = undefined;',
        'if (before.index < 0) this.#toldEnd = undefined;',
      ),
    ],
    caughtBy: ['L1', 'L3'],
    hunts: ['primary', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'T3',
    what: 'what a leader told of one lease counts for the next one in its place, or of that id',
    edits: [
      edit(
        timeLeft,
        'if (this.#toldEnd === undefined || this.#toldStamps.get(slot) !== this.#table.stampAt(slot)) return undefined;',
        'if (this.#toldEnd === undefined || this.#toldStamps.get(slot) === 0) return undefined;',
      ),
    ],
    caughtBy: ['L1', 'L3'],
    hunts: ['primary', 'sim:leases', 'sim:usual'],
  },
  {
    id: 'T4',
    what: 'a new leader gives a lease all that was recorded, whenever that was',
    edits: [
      edit(
        timeLeft,
        'this.#notedMs.get(slot) || this.#beganMs, this',
        'Math.max(nowMs, this.#notedMs.get(slot)), this',
      ),
      edit(timeLeft, 'recordedMsOf(slot: number): number {', 'recordedMsOf(slot: number, nowMs: number): number {'),
      edit(reign, 'this.#timeLeft.recordedMsOf(slot)', 'this.#timeLeft.recordedMsOf(slot, nowMs)'),
    ],
    caughtBy: ['L4', 'L7'],
    hunts: ['sim:leases', 'sim:usual'],
  },
];
