/**
 * Checks whether the remote host has acknowledged all data sent on a TCP connection. This distinguishes a paused
 * client, whose kernel still sends ACKs, from an unreachable one. Only Linux exposes this, in a table of all
 * connections. A network failure affects hundreds of clients at once, so queries share one read per second.
 */
import { open } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { tcpTablePaths } from '../../platform/proc.ts';

/** The local and remote port of a connection. */
export interface TcpPorts {
  readonly local: number;
  readonly remote: number;
}

interface Query {
  readonly ports: TcpPorts;
  readonly resolve: (isAcknowledged: boolean | undefined) => void;
}

/** About 27,000 connections. A larger table takes too long to read. */
const tableBytesMax = 4 * 1024 * 1024;
/** The delay between two reads of the table. */
const pauseMs = 1_000;

export class TcpAcks {
  readonly #read: () => AsyncIterable<string>;
  readonly #pause: (ms: number) => Promise<unknown>;
  #queries: Query[] = [];
  #isReading = false;

  constructor(
    read: () => AsyncIterable<string> = readTcpTables,
    pause: (ms: number) => Promise<unknown> = (ms) => setTimeout(ms, undefined, { ref: false }),
  ) {
    this.#read = read;
    this.#pause = pause;
  }

  /** Resolves to undefined if the result is unavailable or ambiguous. */
  isAcknowledged(ports: TcpPorts): Promise<boolean | undefined> {
    return new Promise((resolve) => {
      this.#queries.push({ ports, resolve });
      if (!this.#isReading) void this.#serveQueries();
    });
  }

  async #serveQueries(): Promise<void> {
    this.#isReading = true;
    // Let queries made in the same tick share the first read.
    await undefined;
    while (this.#queries.length > 0) {
      const queries = this.#queries;
      this.#queries = [];
      const acks = await this.#readAcks(new Set(queries.map(({ ports }) => connectionKey(ports))));
      for (const { ports, resolve } of queries) resolve(acks.get(connectionKey(ports)));
      await this.#pause(pauseMs);
    }
    this.#isReading = false;
  }

  /** If several connections have the same ports, the result is defined only if they agree. */
  async #readAcks(keys: ReadonlySet<string>): Promise<ReadonlyMap<string, boolean | undefined>> {
    const acks = new Map<string, boolean | undefined>();
    try {
      for await (const rows of this.#read()) {
        for (const [, local = '', remote = '', unackedHex = ''] of rows.matchAll(rowPattern)) {
          const key = local + remote;
          if (!keys.has(key)) continue;
          const isAcked = Number.parseInt(unackedHex, 16) === 0;
          acks.set(key, acks.has(key) && acks.get(key) !== isAcked ? undefined : isAcked);
        }
      }
      return acks;
    } catch {
      return new Map();
    }
  }
}

/** Columns: sl, local address:port, remote address:port, state, unacknowledged bytes:unread bytes. */
const rowPattern = /^ *\d+: [0-9A-F]+:([0-9A-F]{4}) [0-9A-F]+:([0-9A-F]{4}) [0-9A-F]{2} ([0-9A-F]{8}):/gm;

function connectionKey({ local, remote }: TcpPorts): string {
  return [local, remote].map((port) => port.toString(16).toUpperCase().padStart(4, '0')).join('');
}

/** Yields chunks of complete rows. */
async function* readTcpTables(): AsyncIterable<string> {
  for (const path of tcpTablePaths) yield* readRows(path);
}

async function* readRows(path: string): AsyncIterable<string> {
  const file = await open(path).catch(() => undefined);
  if (file === undefined) return;
  let rest = '';
  let readBytes = 0;
  // The stream closes the file, also after an error.
  for await (const chunk of file.createReadStream({ encoding: 'latin1' }) as AsyncIterable<string>) {
    readBytes += chunk.length;
    if (readBytes > tableBytesMax) throw new Error(`${path} is too long`);
    const text = rest + chunk;
    const end = text.lastIndexOf('\n') + 1;
    rest = text.slice(end);
    yield text.slice(0, end);
  }
}
