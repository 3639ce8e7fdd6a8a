/** Triggers a garbage collection to free the off-heap memory of discarded state machines and compacted key versions. */

/**
 * V8 collects when external memory exceeds 64 MiB. The buffer is never written, so it uses no physical memory. It is
 * allocated in one piece, because each allocation would cost a scavenge (a minor collection).
 */
const triggerBytes = 96 * 1024 * 1024;

/**
 * Makes V8 start a concurrent collection soon. The state is in `SharedArrayBuffer`s, which V8 does not count as
 * external memory, so discarding them triggers no collection.
 */
export function requestGc(): void {
  try {
    void new ArrayBuffer(triggerBytes);
    // The next buffer allocation triggers a scavenge. Pay for it now rather than while serving a request.
    void new ArrayBuffer(1_024);
  } catch {
    // If the allocation fails, V8 is already collecting.
  }
}
