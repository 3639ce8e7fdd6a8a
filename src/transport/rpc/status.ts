/** The status that ends an RPC. */

/** gRPC's status codes, by name (google.rpc.Code). */
export const codes = {
  OK: 0,
  Canceled: 1,
  Unknown: 2,
  InvalidArgument: 3,
  DeadlineExceeded: 4,
  NotFound: 5,
  AlreadyExists: 6,
  PermissionDenied: 7,
  ResourceExhausted: 8,
  FailedPrecondition: 9,
  Aborted: 10,
  OutOfRange: 11,
  Unimplemented: 12,
  Internal: 13,
  Unavailable: 14,
  DataLoss: 15,
  Unauthenticated: 16,
} as const;
export type CodeName = keyof typeof codes;

/** A gRPC status that is sent to the client unchanged. It has no stack trace, because it is a response, not a bug. */
export class RpcError extends Error {
  override readonly name = 'RpcError';
  readonly code: CodeName;

  constructor(code: CodeName, text: string) {
    const depth = Error.stackTraceLimit;
    Error.stackTraceLimit = 0;
    super(text);
    Error.stackTraceLimit = depth;
    this.code = code;
  }
}

/** Rejects an unprocessed call that another member may serve. gRPC asks the client to retry it there at once. */
export class TryAnotherMember extends RpcError {}

/** The shared abort reason of ended RPCs. Otherwise each signal creates an exception, costing more than most RPCs. */
export const callEnded = new Error('the call has ended');

export type TransportFailure = 'deadlineExceeded' | 'tooManyRequests' | 'responseStalled';

/** Lets the API choose the status of each failure that a transport detects. */
export interface TransportErrors {
  named(name: TransportFailure): RpcError;
  /** Converts whatever a method threw. */
  fromThrown(error: unknown): RpcError;
}
