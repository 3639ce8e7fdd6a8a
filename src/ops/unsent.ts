/**
 * Whether what was sent on a connection arrives. The kernel knows: a host acknowledges bytes also while their process stands still. Only
 * Linux tells, and only of all connections at once. When a switch fails, hundreds of clients fall silent together, so one reading a second
 * serves all who ask.
 */
import { open } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { tcpTablePaths } from '../platform/proc.ts';

/** Of a connection, seen from this end. */
export interface Ports {
  readonly here: number;
  readonly there: number;
}

interface Question {
  readonly ports: Ports;
  readonly resolve: (arrives: boolean | undefined) => void;
}

/** Some 27,000 connections. With more, reading the table would take longer than the answer is worth. */
const tableBytesMax = 4 * 1024 * 1024;
const pauseMs = 1_000;

export class Unsent {
  readonly #read: () => AsyncIterable<string>;
  readonly #pause: (ms: number) => Promise<unknown>;
  #asked: Question[] = [];
  #reads = false;

  constructor(
    read: () => AsyncIterable<string> = connections,
    pause: (ms: number) => Promise<unknown> = (ms) => setTimeout(ms, undefined, { ref: false }),
  ) {
    this.#read = read;
    this.#pause = pause;
  }

  /** Undefined if the system does not say, or not clearly. */
  arrives(ports: Ports): Promise<boolean | undefined> {
    return new Promise((resolve) => {
      this.#asked.push({ ports, resolve });
      if (!this.#reads) void this.#answer();
    });
  }

  async #answer(): Promise<void> {
    this.#reads = true;
    // Whoever asks in this step shares the first reading.
    await undefined;
    while (this.#asked.length > 0) {
      const asked = this.#asked;
      this.#asked = [];
      const arrived = await this.#arrived(new Set(asked.map(({ ports }) => nameOf(ports))));
      for (const { ports, resolve } of asked) resolve(arrived.get(nameOf(ports)));
      await this.#pause(pauseMs);
    }
    this.#reads = false;
  }

  /** Of connections between the same ports, all must agree. */
  async #arrived(names: ReadonlySet<string>): Promise<ReadonlyMap<string, boolean | undefined>> {
    const arrived = new Map<string, boolean | undefined>();
    try {
      for await (const rows of this.#read()) {
        for (const [, here = '', there = '', bytes = ''] of rows.matchAll(row)) {
          const name = here + there;
          if (!names.has(name)) continue;
          const all = Number.parseInt(bytes, 16) === 0;
          arrived.set(name, arrived.has(name) && arrived.get(name) !== all ? undefined : all);
        }
      }
      return arrived;
    } catch {
      return new Map();
    }
  }
}

/** sl, address:port, address:port, state, bytes without an acknowledgement:bytes to read. */
const row = /^ *\d+: [0-9A-F]+:([0-9A-F]{4}) [0-9A-F]+:([0-9A-F]{4}) [0-9A-F]{2} ([0-9A-F]{8}):/gm;

function nameOf({ here, there }: Ports): string {
  return [here, there].map((port) => port.toString(16).toUpperCase().padStart(4, '0')).join('');
}

/** Whole rows, some at a time. */
async function* connections(): AsyncIterable<string> {
  for (const path of tcpTablePaths) yield* rowsOf(path);
}

async function* rowsOf(path: string): AsyncIterable<string> {
  const file = await open(path).catch(() => undefined);
  if (file === undefined) return;
  try {
    const piece = Buffer.allocUnsafe(64 * 1024);
    let rest = '';
    for (let read = 0; ; ) {
      const { bytesRead } = await file.read(piece);
      if (bytesRead === 0) return;
      read += bytesRead;
      if (read > tableBytesMax) throw new Error(`${path} is too long`);
      const text = rest + piece.toString('latin1', 0, bytesRead);
      const end = text.lastIndexOf('\n') + 1;
      rest = text.slice(end);
      yield text.slice(0, end);
    }
  } finally {
    await file.close();
  }
}
