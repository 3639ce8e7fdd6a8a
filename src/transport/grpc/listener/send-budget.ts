/**
 * Limits the memory of unsent responses, per connection and in total. A response that exceeds its connection's limit is
 * rejected. When the total is exceeded, the connections with the most unsent bytes are destroyed. Bytes are counted
 * exactly only when an estimate reaches a limit.
 */

export interface BudgetedConnection {
  /** The last result of `bufferedBytes` plus all bytes charged since. It starts at 0; only `SendBudget` changes it. */
  estimatedBytes: number;
  /** Counts its buffered bytes exactly. */
  bufferedBytes(): number;
  destroy(): void;
}

export interface SendLimits {
  readonly perConnectionBytesMax: number;
  readonly bytesMax: number;
}

/** Share of a connection's limit reserved for responses in progress. */
const reservedShare = 1 / 4;

export class SendBudget {
  readonly #limits: SendLimits;
  readonly #connections = new Set<BudgetedConnection>();
  #estimatedBytes = 0;

  constructor(limits: SendLimits) {
    this.#limits = limits;
  }

  add(connection: BudgetedConnection): void {
    this.#connections.add(connection);
  }

  /** Removal is permanent: charging a late response must not register the connection again. */
  remove(connection: BudgetedConnection): void {
    this.#connections.delete(connection);
  }

  /**
   * Charges `bytes`, or returns false if they do not fit. They always fit an empty buffer. It may destroy connections,
   * even this one.
   */
  tryReserve(connection: BudgetedConnection, bytes: number): boolean {
    const { perConnectionBytesMax, bytesMax } = this.#limits;
    const estimate = connection.estimatedBytes + bytes;
    if (estimate > perConnectionBytesMax) {
      const bufferedBytes = connection.bufferedBytes();
      if (bufferedBytes > 0 && bufferedBytes + bytes > perConnectionBytesMax) {
        connection.estimatedBytes = bufferedBytes;
        return false;
      }
      connection.estimatedBytes = bufferedBytes + bytes;
    } else connection.estimatedBytes = estimate;
    this.#estimatedBytes += bytes;
    if (this.#estimatedBytes > bytesMax) this.#evict(bytes);
    return true;
  }

  /** Whether the connection is so near its limit that a further response would probably be rejected. */
  isFull(connection: BudgetedConnection): boolean {
    const threshold = (1 - reservedShare) * this.#limits.perConnectionBytesMax;
    if (connection.estimatedBytes <= threshold) return false;
    connection.estimatedBytes = connection.bufferedBytes();
    return connection.estimatedBytes > threshold;
  }

  /** Counts exactly, then destroys the connections with the largest buffers until the total fits. */
  #evict(reservedBytes: number): void {
    const all = [...this.#connections].map((connection) => ({ connection, bufferedBytes: connection.bufferedBytes() }));
    all.sort((a, b) => b.bufferedBytes - a.bufferedBytes);
    this.#estimatedBytes = reservedBytes;
    for (const { bufferedBytes } of all) this.#estimatedBytes += bufferedBytes;
    for (const { connection, bufferedBytes } of all) {
      if (this.#estimatedBytes <= this.#limits.bytesMax || bufferedBytes === 0) break;
      this.#estimatedBytes -= bufferedBytes;
      this.#connections.delete(connection);
      connection.destroy();
    }
  }
}
