/**
 * Records what needs a repair in the data directory: the current generation, a small file such as IDENTITY, or both.
 * It also decides whether the process may continue after a failed write.
 * Invariants: S4 (failed syncs are never acknowledged), S10 (safe disk repair from memory).
 */
import { classifyBackendError, isCausedByDamage, isCausedByFullDisk } from './backend/errors.ts';
import type { Ownership } from './datadir/ownership.ts';
import type { Generation } from './generation.ts';

export class Damage {
  /** Called for each finding that is recorded. It starts the repair. */
  onFound: (description: string) => void = () => undefined;
  readonly #currentGeneration: () => Generation;
  readonly #ownership: Ownership;
  #smallFileDamage: string | undefined;

  constructor(currentGeneration: () => Generation, ownership: Ownership) {
    this.#currentGeneration = currentGeneration;
    this.#ownership = ownership;
  }

  /** Undefined if nothing needs a repair. */
  get description(): string | undefined {
    return this.#currentGeneration().damage ?? this.#smallFileDamage;
  }

  get affectsGeneration(): boolean {
    return this.#currentGeneration().condition.type !== 'intact';
  }

  get affectsSmallFile(): boolean {
    return this.#smallFileDamage !== undefined;
  }

  /** Whether a full disk is the only reason for a repair, so that no data is at risk. */
  get isOnlyDiskFull(): boolean {
    return this.#currentGeneration().condition.type === 'diskFull' && !this.affectsSmallFile;
  }

  reportSmallFile(description: string): void {
    this.#smallFileDamage = description;
    this.onFound(description);
  }

  onSmallFilesRepaired(): void {
    this.#smallFileDamage = undefined;
  }

  /** Has no effect on a generation that has been replaced, or is known to be damaged. */
  reportGeneration(generation: Generation, description: string): void {
    if (generation !== this.#currentGeneration() || generation.condition.type === 'damaged') return;
    generation.condition = { type: 'damaged', description };
    this.onFound(description);
  }

  /**
   * Records what a failed write shows of the current generation, and returns what to do. A failure is normally fatal
   * (S4). But an exit does not free a full disk, and with damaged files it could lose the only intact copy.
   */
  recordFailedWrite(error: Error): 'exit' | 'awaitRepair' {
    if (this.#ownership.detectTakeover()) return 'exit';
    const generation = this.#currentGeneration();
    // A damaged small file could prevent a restart, so any error is then handled by a repair.
    if (isCausedByDamage(error) || this.affectsSmallFile) {
      this.reportGeneration(generation, classifyBackendError(error).text);
    } else if (isCausedByFullDisk(error) && generation.condition.type === 'intact') {
      const description = classifyBackendError(error).text;
      generation.condition = { type: 'diskFull', description };
      this.onFound(description);
    }
    return this.affectsGeneration ? 'awaitRepair' : 'exit';
  }
}
