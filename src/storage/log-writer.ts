/**
 * Takes one WAL write at a time through its steps, which are below in their order.
 * Invariants: D5 (formats are declared before use), S1 (acknowledged writes survive power loss), S4 (failed syncs are
 * never acknowledged).
 */
import { assert } from '../base/assert.ts';
import type { WriteGroup } from '../core/raft/entry.ts';
import type { WriteCallback } from '../core/raft/wal.ts';
import type { Damage } from './damage.ts';
import type { Ownership } from './datadir/ownership.ts';
import type { Generations } from './generations.ts';
import type { IdentityWriter } from './identity-writer.ts';

interface LogWrite {
  readonly group: WriteGroup;
  /** The highest format that any entry in `group` needs. */
  readonly dataFormat: number;
  readonly done: WriteCallback;
}

export class LogWriter {
  readonly #generations: Generations;
  readonly #identityWriter: IdentityWriter;
  readonly #ownership: Ownership;
  readonly #damage: Damage;
  #write: LogWrite | undefined;
  #writeAwaitingRepair: LogWrite | undefined;

  constructor(generations: Generations, identityWriter: IdentityWriter, ownership: Ownership, damage: Damage) {
    this.#generations = generations;
    this.#identityWriter = identityWriter;
    this.#ownership = ownership;
    this.#damage = damage;
  }

  /** 1. Waits while a repair has paused the WAL. */
  start(write: LogWrite): void {
    this.#generations.assertNotInstalling();
    this.#write = write;
    this.#generations.logWrites.start(this.#prepare);
  }

  /** 2. Checks that this process still owns the directory. Raising the data format includes that check. */
  readonly #prepare = (): void => {
    const { dataFormat } = this.#requireWrite();
    if (dataFormat <= this.#identityWriter.identity.dataFormat) this.#ownership.ifOwned(this.#append, this.#fail);
    else this.#identityWriter.raiseFormat(dataFormat).then(this.#append, this.#fail);
  };

  /** 3. Writes and syncs. */
  readonly #append = (): void => {
    this.#generations.current.wal.write(this.#requireWrite().group, this.#onSynced);
  };

  /**
   * 4. If this process was suspended during the write, another one may have taken over and replaced the segment file.
   * The write is then lost, so the ownership is checked again.
   */
  readonly #onSynced: WriteCallback = (error) => {
    if (error === undefined) this.#ownership.ifOwned(this.#acknowledge, this.#fail);
    else this.#fail(error);
  };

  /** 5. Reports success. */
  readonly #acknowledge = (): void => {
    const { group, done } = this.#finish();
    this.#generations.current.suffix.append(group);
    done();
  };

  /** If a repair follows, `done` is not called yet, so Raft waits until the write is repeated in the new WAL. */
  readonly #fail = (error: Error): void => {
    const write = this.#finish();
    if (this.#damage.recordFailedWrite(error) === 'awaitRepair') this.#writeAwaitingRepair = write;
    else write.done(this.#ownership.rootCause(error));
  };

  /** Repeats the write that failed in the replaced WAL, if one did. */
  onRepaired(): void {
    const write = this.#writeAwaitingRepair;
    this.#writeAwaitingRepair = undefined;
    if (write !== undefined) this.start(write);
  }

  #finish(): LogWrite {
    const write = this.#requireWrite();
    this.#write = undefined;
    this.#generations.logWrites.finish();
    return write;
  }

  #requireWrite(): LogWrite {
    assert(this.#write !== undefined, 'a WAL write must be in progress');
    return this.#write;
  }
}
