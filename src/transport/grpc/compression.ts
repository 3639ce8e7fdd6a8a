/**
 * Gzip compression of gRPC messages, as in grpc-go (gRPC's compression.md). The size limit also applies after
 * decompression. Large unary responses are compressed in the thread pool. Large stream messages are sent uncompressed,
 * which gRPC allows.
 */

import { promisify } from 'node:util';
import { constants, gunzipSync, gzip, gzipSync } from 'node:zlib';
import { grpcPrefixBytes } from '../rpc/service.ts';
import { RpcError } from '../rpc/status.ts';

/** Value of `grpc-accept-encoding`. */
export const acceptedEncodings = 'gzip,identity';

/** Compressing more than this synchronously would delay other RPCs. */
const syncBytesMax = 32_768;
const options = { level: constants.Z_BEST_SPEED };

/** Whether this `grpc-encoding` means no compression. */
export function isIdentityEncoding(encoding: string | undefined): boolean {
  return encoding === undefined || encoding === '' || encoding === 'identity';
}

/** Returns grpc-go's error for an unsupported `grpc-encoding`, or undefined if it is supported. */
export function encodingError(encoding: string | undefined): RpcError | undefined {
  if (isIdentityEncoding(encoding) || encoding === 'gzip') return undefined;
  const text = `grpc: Decompressor is not installed for grpc-encoding ${JSON.stringify(encoding)}`;
  return new RpcError('Unimplemented', text);
}

/** Throws an `RpcError` if the message is not gzip or expands beyond `bytesMax`. */
export function decompress(message: Uint8Array, bytesMax: number): Uint8Array {
  try {
    return gunzipSync(message, { maxOutputLength: bytesMax });
  } catch (error) {
    const { code, message: reason } = error as NodeJS.ErrnoException;
    const text = `grpc: received message after decompression larger than max ${bytesMax}`;
    if (code === 'ERR_BUFFER_TOO_LARGE') throw new RpcError('ResourceExhausted', text);
    throw new RpcError('Internal', `grpc: failed to decompress the message: ${reason}`);
  }
}

export function canCompressSync(message: Uint8Array): boolean {
  return message.length <= syncBytesMax;
}

/** Compresses a small message and adds gRPC's length prefix. */
export function compressSync(message: Uint8Array): Uint8Array {
  return addPrefix(gzipSync(message, options));
}

/** Like `compressSync`, but for any size, in the thread pool. */
export async function compress(message: Uint8Array): Promise<Uint8Array> {
  return addPrefix(await promisify(gzip)(message, options));
}

function addPrefix(bytes: Uint8Array): Uint8Array {
  const frame = Buffer.allocUnsafe(grpcPrefixBytes + bytes.length);
  frame[0] = 1;
  frame.writeUInt32BE(bytes.length, 1);
  frame.set(bytes, grpcPrefixBytes);
  return frame;
}
