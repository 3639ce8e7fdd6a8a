/** Planted bugs in `maxBlocked`. The scenarios in `test/client/lease/thread-scenarios.ts` find them. */
import { type Edit, edit, type Mutant } from '../mutant.ts';

const keeper = 'src/client/lease/thread/keeper.ts';
const owner = 'src/client/lease/thread/owner.ts';
const renewer = 'src/client/lease/renewer.ts';

function mutant(id: string, what: string, scenario: string, ...edits: Edit[]): Mutant {
  return { id, what, edits, caughtBy: ['F16'], searches: [`scenario:thread-${scenario}`] };
}

export const renewalThreadMutants: readonly Mutant[] = [
  mutant(
    'HT1',
    "the worker thread's renewal counts from when the client learns of it",
    'claims-only-acknowledged',
    edit(
      owner,
      'confirm(lease, message.sent,',
      'confirm(lease, { monotonicMs: this.#clock.monotonicMs(), wallMs: this.#clock.wallMs() },',
    ),
  ),
  mutant(
    'HT2',
    "the worker thread's renewal counts from the arrival of its response",
    'claims-only-acknowledged',
    edit(
      keeper,
      'serial, sent, ttlMs })',
      'serial, sent: { monotonicMs: this.#clock.monotonicMs(), wallMs: this.#clock.wallMs() }, ttlMs })',
    ),
  ),
  mutant(
    'HT3',
    'the worker thread is not told that a lease was given up',
    'stops-when-given-up',
    edit(owner, "this.#port.send({ type: 'drop', serial });", ''),
  ),
  mutant(
    'HT4',
    'the worker thread reads its messages only when its event loop delivers them',
    'stops-when-given-up',
    edit(keeper, 'renewer.partner = this;', ''),
  ),
  mutant(
    'HT5',
    'the worker thread renews beyond maxBlocked',
    'frees-locks',
    edit(keeper, 'this.#clock.monotonicMs() > this.#untilMs', 'false'),
  ),
  mutant(
    'HT6',
    "held() does not read the worker thread's renewals in the middle of a block",
    'keeps-locks',
    edit(renewer, 'boolean {\n    this.partner?.receive();', 'boolean {'),
  ),
  mutant(
    'HT7',
    "the timer after a block checks deadlines before it reads the worker thread's renewals",
    'keeps-locks',
    edit(renewer, 'void {\n    this.partner?.receive();', 'void {'),
  ),
  mutant(
    'HT8',
    'the threads identify a lease by its ID',
    'ignores-earlier-lease',
    edit(owner, '++this.#lastSerial', 'Number(lease.id)'),
  ),
];
