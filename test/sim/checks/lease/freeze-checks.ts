/** Checks that nothing expires during a freeze (L17). `LessorTimes` models the paused clock. */
import { fail } from '../fail.ts';
import type { EntryRecord } from '../state-checks.ts';

export class FreezeChecks {
  #isFrozen = false;

  get isFrozen(): boolean {
    return this.#isFrozen;
  }

  applied({ entry, commands }: EntryRecord): void {
    for (const { command, outcome } of commands) {
      if (!outcome.ok || outcome.result.type !== 'done') continue;
      const { touched } = outcome.result;
      if (command.type === 'expire' && this.#isFrozen && touched > 0) {
        fail('L17', `entry ${entry.index} expires ${touched} leases during a freeze`);
      }
      if (command.type === 'freeze') this.#isFrozen = command.forMs > 0;
      else if (command.type === 'frozen' && touched > 0) this.#isFrozen = command.leftMs > 0;
    }
  }
}
