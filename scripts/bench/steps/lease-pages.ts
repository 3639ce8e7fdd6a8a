/** All leases are listed page by page, while a client renews some of them over and over. */
import { setTimeout as pause } from 'node:timers/promises';
import { Listening, mustAsk } from '../load/ask.ts';
import type { Connection } from '../load/connection.ts';
import { leasePageOf, paths, renewedInBatch, requests } from '../load/messages.ts';
import { progress } from '../row.ts';
import type { Stage } from './stage.ts';

export const firstListedLease = 2_000_000;
export const renewalsPerSecond = 100_000;
const perMessage = 500;
const perPage = 10_000;
const beforeMs = 3_000;
const renewalMsMax = 500;

export async function leasePages(stage: Stage): Promise<void> {
  const [listing, renewing] = [await stage.connect(), await stage.connect()];
  const renewals = new Renewals(renewing, stage.keys);
  try {
    let wanted = firstListedLease;
    for (let after = firstListedLease - 1; after !== 0; ) {
      const { ids, next } = leasePageOf(await mustAsk(listing, paths.leasePage, requests.leasePage(after, perPage)));
      for (const id of ids) if (id !== wanted++) throw new Error(`lease ${id} is listed where ${wanted - 1} is due`);
      after = next;
    }
    if (wanted !== firstListedLease + stage.keys) throw new Error(`the list ends before lease ${wanted}`);
    await renewals.judge();
  } finally {
    renewals.stop();
    listing.close();
    renewing.close();
  }
}

/** The client has been renewing for a while when the list begins. */
export async function renewBefore(stage: Stage): Promise<void> {
  const connection = await stage.connect();
  const renewals = new Renewals(connection, stage.keys);
  await pause(beforeMs);
  renewals.stop();
  connection.close();
}

/** Renewals on schedule, whether earlier ones are answered or not. Their time counts from the schedule. */
class Renewals {
  readonly #timer: NodeJS.Timeout;
  #sent = 0;
  #answered = 0;
  #longestMs = 0;

  constructor(connection: Connection, leases: number) {
    const messages = Array.from({ length: renewalsPerSecond / perMessage }, (_, n) =>
      requests.keepAliveBatch(
        Array.from({ length: perMessage }, (_id, at) => firstListedLease + ((n * perMessage + at) % leases)),
      ),
    );
    const startMs = performance.now();
    const dueMs = (renewal: number): number => startMs + (renewal * 1_000) / renewalsPerSecond;
    const heard = (answer: Buffer, from: number, to: number, nowMs: number): void => {
      this.#longestMs = Math.max(this.#longestMs, nowMs - dueMs(this.#answered));
      this.#answered += renewedInBatch(answer, from, to);
    };
    const stream = new Listening(connection, heard, () => undefined);
    connection.open(paths.keepAliveBatch, stream);
    this.#timer = setInterval(() => {
      for (; dueMs(this.#sent) <= performance.now(); this.#sent += perMessage)
        connection.send(stream, messages[(this.#sent / perMessage) % messages.length]);
      connection.flush();
    }, 1);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Stops, and rejects if one was late. */
  async judge(): Promise<void> {
    this.stop();
    await pause(renewalMsMax);
    const seen = `${this.#answered} of ${this.#sent} renewals are answered, within ${Math.round(this.#longestMs)} ms`;
    if (this.#answered < this.#sent || this.#longestMs > renewalMsMax) throw new Error(seen);
    progress(seen);
  }
}
