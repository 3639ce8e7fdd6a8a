/** Server-streaming RPCs, with backpressure: the socket is read only as fast as the caller consumes responses. */
import { onAbort } from '../abort.ts';
import type { ClientContext } from '../context.ts';
import { cancelledError, toLeaseError } from '../errors.ts';
import type { CallName } from '../wire/calls.ts';
import { type RequestOf, type ResponseOf, wireCall } from '../wire/codec.ts';
import type { StreamCall, StreamSink } from './channel.ts';

/**
 * Yields responses until the server ends the stream, and throws a `LeaseError` if it fails. Never retried, as another
 * member could not continue the stream. The client's timeout applies only until a member is reached.
 */
export async function* streamResponses<N extends CallName>(
  context: ClientContext,
  name: N,
  request: RequestOf<N>,
  signal?: AbortSignal,
): AsyncGenerator<ResponseOf<N>, void, undefined> {
  const { encode, decode } = wireCall(name);
  const buffered: Uint8Array[] = [];
  let outcome: { readonly error: unknown } | undefined;
  let wake = (): void => {};
  let call: StreamCall | undefined;
  const end = (error: unknown): void => {
    outcome ??= { error };
    wake();
  };
  const sink: StreamSink = {
    message: (bytes: Uint8Array): void => {
      buffered.push(bytes);
      call?.pause();
      wake();
    },
    end: (failure) => end(failure === undefined ? undefined : toLeaseError(failure, 'read')),
  };
  const unsubscribe = signal === undefined ? (): void => {} : onAbort(signal, () => end(cancelledError(signal)));
  try {
    const opened = await context.streams.open(name, sink, { timeoutMs: context.timeoutMs, signal });
    call = opened.call;
    call.write(encode(request));
    call.end();
    for (;;) {
      for (const bytes of buffered.splice(0)) yield decode(bytes);
      if (buffered.length > 0) continue;
      if (outcome?.error !== undefined) throw outcome.error;
      if (outcome !== undefined) return;
      call.resume();
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  } finally {
    unsubscribe();
    call?.cancel();
  }
}
