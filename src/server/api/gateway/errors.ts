/**
 * Formats errors as JSON that clients of every etcd version understand. etcd 3.6 sends {"code","message"}, and earlier
 * versions add "error". On streams the error is wrapped in {"error":{…}}, where earlier versions use `grpc_code` and
 * the HTTP status. The HTTP status mapping is grpc-gateway's.
 */
import { STATUS_CODES } from 'node:http';
import { codes, type RpcError } from '../../../transport/rpc/status.ts';
import { jsonString } from './json/go-quote.ts';

const statuses: Readonly<Record<keyof typeof codes, number>> = {
  OK: 200,
  Canceled: 499,
  Unknown: 500,
  InvalidArgument: 400,
  DeadlineExceeded: 504,
  NotFound: 404,
  AlreadyExists: 409,
  PermissionDenied: 403,
  ResourceExhausted: 429,
  FailedPrecondition: 400,
  Aborted: 409,
  OutOfRange: 400,
  Unimplemented: 501,
  Internal: 500,
  Unavailable: 503,
  DataLoss: 500,
  Unauthenticated: 401,
};

export function httpStatus(error: RpcError): number {
  return statuses[error.code];
}

/** Body of a failed call. */
export function errorJson(error: RpcError): string {
  const text = jsonString(error.message);
  return `{"error":${text},"message":${text},"code":${codes[error.code]}}`;
}

/** Last line of a failed stream. */
export function streamErrorJson(error: RpcError): string {
  const code = codes[error.code];
  const status = httpStatus(error);
  const statusText = jsonString(STATUS_CODES[status] ?? '');
  const text = jsonString(error.message);
  return `{"error":{"grpc_code":${code},"http_code":${status},"message":${text},"http_status":${statusText},"code":${code}}}`;
}
