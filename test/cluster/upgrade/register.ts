/**
 * Writes and reads one key through every member, and checks that the history is linearizable. Values are unique and
 * revisions give the order, so no search is needed. It uses the JSON API, because a client library would retry.
 */
import { setTimeout as pause } from 'node:timers/promises';

const key = btoa('register');

export class RegisterChecker {
  reads = 0;
  readonly #violations: string[];
  readonly #loops: Promise<void>[];
  #isStopped = false;
  /** The highest revision of the key that a completed call has written or read. */
  #latest = 0;
  /** Every value that was sent, with its revision once a response has shown it. */
  readonly #revisions = new Map<string, number | undefined>();
  readonly #values = new Map<number, string>();

  constructor(endpoints: readonly string[], violations: string[]) {
    this.#violations = violations;
    this.#loops = endpoints.map(async (writer) => {
      while (!this.#isStopped) {
        await this.#put(writer);
        await Promise.all(endpoints.map((reader) => this.#read(reader)));
        await pause(20);
      }
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  async #put(endpoint: string): Promise<void> {
    const value = btoa(String(this.#revisions.size));
    this.#revisions.set(value, undefined);
    const revisionMin = this.#latest + 1;
    const response = await post(endpoint, 'put', { key, value });
    if (response !== undefined) {
      this.#record(`a put on ${endpoint}`, value, Number(response.header.revision), revisionMin);
    }
  }

  async #read(endpoint: string): Promise<void> {
    const revisionMin = this.#latest;
    const response = await post(endpoint, 'range', { key });
    if (response === undefined || (revisionMin === 0 && response.kvs === undefined)) return;
    this.reads++;
    const { value = '', mod_revision: revision = 0 } = response.kvs?.[0] ?? {};
    this.#record(`a read on ${endpoint}`, value, Number(revision), revisionMin);
  }

  #record(call: string, value: string, revision: number, revisionMin: number): void {
    if (revision < revisionMin) this.#violations.push(`${call} has revision ${revision}, not at least ${revisionMin}`);
    const isConsistent =
      (this.#revisions.get(value) ?? revision) === revision && (this.#values.get(revision) ?? value) === value;
    if (!this.#revisions.has(value) || !isConsistent) {
      this.#violations.push(`${call} has the wrong value for revision ${revision}`);
    }
    this.#revisions.set(value, revision);
    this.#values.set(revision, value);
    this.#latest = Math.max(this.#latest, revision);
  }
}

/** Returns undefined if the call fails. A put may then take effect at any later time. */
async function post(endpoint: string, method: string, request: object) {
  try {
    const options = { method: 'POST', body: JSON.stringify(request), signal: AbortSignal.timeout(2_000) };
    const response = await fetch(`http://${endpoint}/v3/kv/${method}`, options);
    const body = await response.json();
    return response.ok ? body : undefined;
  } catch {
    return undefined;
  }
}
