/** An in-memory backend that applies batches and returns its records in key order. */
import { compareBytes } from '../../../../src/base/bytes.ts';
import { loadState } from '../../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { BackendBatch, BackendRecord } from '../../../../src/core/store/backend.ts';

export class FakeBackend {
  readonly #records = new Map<string, BackendRecord>();

  get size(): number {
    return this.#records.size;
  }

  write(batch: BackendBatch): void {
    for (const { key, value } of batch.ops) {
      const name = Buffer.from(key).toString('hex');
      if (value === undefined) this.#records.delete(name);
      else this.#records.set(name, { key: Buffer.from(key), value: Buffer.from(value) });
    }
  }

  records(): BackendRecord[] {
    return [...this.#records.values()].sort((a, b) => compareBytes(a.key, b.key));
  }

  /** Loads a state machine from the records. Throws if they are corrupt. */
  load(): StateMachine {
    const loaded = loadState(this.records());
    if (!(loaded instanceof StateMachine)) throw new Error(`the backend is corrupt: ${loaded.message}`);
    return loaded;
  }
}
