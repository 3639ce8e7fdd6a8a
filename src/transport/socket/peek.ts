/** Inspects the first bytes of a connection without consuming them. */
import type { Socket } from 'node:net';

/** Reads until `classify` returns a result for the bytes so far. Then puts them back and calls `onResult`, once. */
export function peek<T>(
  socket: Socket,
  classify: (bytes: Buffer) => T | undefined,
  onResult: (result: T) => void,
): void {
  let first: Buffer = Buffer.alloc(0);
  const onReadable = (): void => {
    const bytes: Buffer | null = socket.read();
    if (bytes === null) return;
    // Bytes accumulate here, because unshifting them now would trigger 'readable' in a loop.
    first = first.length === 0 ? bytes : Buffer.concat([first, bytes]);
    const result = classify(first);
    if (result === undefined) return;
    socket.off('readable', onReadable);
    socket.unshift(first);
    onResult(result);
  };
  socket.on('readable', onReadable);
}
