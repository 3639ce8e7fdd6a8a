/** A call's view of its connection. */
import type { Line } from '../wire/transport.ts';
import type { Deadlines } from './deadlines.ts';

export interface CallOptions {
  readonly receiveBytesMax: number;
  /** `waitingBytes` of one stream at which `write` returns false. */
  readonly streamBufferBytesMax: number;
  /** Called with unexpected errors, which are bugs of ours. */
  readonly onBug: (error: unknown) => void;
  /** Whether the name in a client's certificate is that of a user. */
  readonly certificatesNameUsers?: boolean;
}

export interface Peer {
  /** `host:port`. */
  readonly name: string;
  readonly options: CallOptions;
  readonly deadlines: Deadlines;
  /** When the chunk being read arrived, by `performance.now()`. */
  readonly nowMs: number;
  /** What is known of the connection, also when it is closed. */
  readonly line: Line;
  /** Whether `bytes` more may be kept for the client: a message, some pieces, or part of a request. */
  mayKeep(bytes: number, pieces?: number): boolean;
  /** Adds to the buffered bytes of incomplete requests, or subtracts. */
  keepsPart(bytes: number): void;
  /** Whether a call may be refused so that the client retries it elsewhere. Not twice in quick succession: that is the retry. */
  mayRedirect(): boolean;
  /** The same for complete requests that wait for admission. */
  addBacklog(bytes: number): void;
  statusText(message: string): string;
  /** So much is unsent that the next answer need not be made. */
  readonly full: boolean;
  /** The call has its request. Calls `run` after the whole chunk is read. */
  asked(call: { run(): void }): void;
}
