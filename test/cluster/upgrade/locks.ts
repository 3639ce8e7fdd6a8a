/**
 * Uses the locks of each client library while members restart. For each library, one client holds a lock throughout
 * while another waits for it, and two more contend with all others for one lock. Each has its own lease.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { nowMs } from '../../../cluster/chaos/now.ts';
import { until } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';

const contended = 'locks/contended';

export class LockChecker {
  /** Of the contended lock. */
  acquisitions = 0;
  readonly #endpoints: readonly string[];
  readonly #libraries: readonly (typeof Client)[];
  readonly #violations: string[];
  readonly #clients: Client[] = [];
  readonly #loops: Promise<void>[] = [];
  readonly #handOffs: (() => Promise<void>)[] = [];
  /** The locks that are held throughout, and the bounds of the time of their grant. */
  readonly #grants = new Map<string, { readonly fromMs: number; readonly toMs: number }>();
  #isStopped = false;
  #holders = 0;
  #token = 0n;

  constructor(endpoints: readonly string[], libraries: readonly (typeof Client)[], violations: string[]) {
    this.#endpoints = endpoints;
    this.#libraries = libraries;
    this.#violations = violations;
  }

  async start(): Promise<void> {
    for (const [i, library] of this.#libraries.entries()) {
      this.#handOffs.push(await this.#holdWithWaiter(library, `locks/held-${i}`));
      this.#loops.push(this.#contend(this.#connect(library)), this.#contend(this.#connect(library)));
    }
  }

  /** Each member lists the holders, with a time that is true. */
  async checkHoldTimes(): Promise<void> {
    for (const endpoint of this.#endpoints) {
      await using client = new Client({ endpoints: [endpoint] });
      for (const [name, { fromMs, toMs }] of this.#grants) {
        const leastMs = nowMs() - toMs;
        const [lock] = await Array.fromAsync(client.scanLocks({ prefix: name }));
        const { heldMs, isHeldLowerBound } = lock.holders[0];
        if (
          heldMs === undefined ||
          heldMs > nowMs() - fromMs ||
          (!isHeldLowerBound && heldMs < 0.98 * leastMs - 3_000)
        ) {
          this.#violations.push(`${endpoint} reports that ${name} is held for ${heldMs} ms, not ${leastMs}`);
        }
      }
    }
  }

  /** Ends the contention, and passes each lock that was held throughout to its waiter. */
  async finish(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
    for (const handOff of this.#handOffs) await handOff();
  }

  async close(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  #connect(Library: typeof Client): Client {
    const client = new Library({ endpoints: this.#endpoints });
    this.#clients.push(client);
    return client;
  }

  /** Returns the function that checks the lock and hands it off. */
  async #holdWithWaiter(library: typeof Client, name: string): Promise<() => Promise<void>> {
    const holder = this.#connect(library);
    const fromMs = nowMs();
    const held = await holder.lock(name);
    this.#grants.set(name, { fromMs, toMs: nowMs() });
    let isReleased = false;
    const waiting = this.#connect(library)
      .lock(name, ({ token }) => {
        if (!isReleased || token <= held.token) this.#violations.push(`the waiter for ${name} overtook its holder`);
      })
      .catch((error) => void this.#violations.push(`the wait for ${name} failed: ${error}`));
    const reader = this.#connect(Client);
    const readQueue = async () =>
      (await reader.list({ prefix: `${name}/` }, { withLocks: true })).items.map((kv) => kv.createRevision);
    await until(async () => (await readQueue()).length === 2, `the waiter for ${name}`);
    const queue = (await readQueue()).join();
    return async () => {
      const after = (await readQueue()).join();
      if (after !== queue) this.#violations.push(`the keys of ${name} are from revisions ${after}, not ${queue}`);
      isReleased = true;
      await held.release().catch((error) => void this.#violations.push(`${name} was lost: ${error}`));
      await waiting;
    };
  }

  async #contend(client: Client): Promise<void> {
    while (!this.#isStopped) {
      try {
        await client.lock(contended, async (held) => {
          this.acquisitions++;
          if (++this.#holders > 1) this.#violations.push(`${contended} has ${this.#holders} holders`);
          if (held.token <= this.#token) this.#violations.push(`token ${held.token} follows ${this.#token}`);
          this.#token = held.token;
          await pause(20);
          this.#holders--;
          held.signal.throwIfAborted();
        });
      } catch (error) {
        this.#violations.push(`${contended} failed: ${error}`);
        return;
      }
    }
  }
}
