/** Triggers a garbage collection to free the off-heap memory of discarded states and blocks. */

/** V8 collects when external memory exceeds 64 MiB. Untouched pages are free, but each separate allocation would cost a scavenge. */
const triggerBytes = 96 * 1024 * 1024;

/** Makes V8 start a concurrent collection soon. V8 does not count the state's memory, and otherwise collects only when its heap grows. */
export function requestGc(): void {
  try {
    void new ArrayBuffer(triggerBytes);
    // The next buffer allocation triggers a scavenge. Pay for it now rather than in a busy turn.
    void new ArrayBuffer(1_024);
  } catch {
    // If the allocation fails, V8 is already collecting.
  }
}
