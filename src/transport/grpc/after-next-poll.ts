/** Defers callbacks until after the event loop's next poll phase. Callbacks run in batches, so that their output shares one write. */

let pending: (() => void)[] = [];

export function afterNextPoll(callback: () => void): void {
  if (pending.push(callback) > 1) return;
  setImmediate(() => {
    const batch = pending;
    pending = [];
    setImmediate(() => {
      for (const each of batch) each();
    });
  });
}
