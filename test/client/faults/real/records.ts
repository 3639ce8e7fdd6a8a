/**
 * The events that real-time holders report, one JSON object per line. Times are in milliseconds of the machine's
 * monotonic clock (`process.hrtime`), which all processes share.
 */
export type HolderEvent =
  /** The lock was acquired. */
  | { readonly type: 'held'; readonly lock: string; readonly token: string; readonly atMs: number }
  /** The hold's signal aborted, or the holder finished. It no longer considers the lock held. */
  | {
      readonly type: 'ended';
      readonly lock: string;
      readonly token: string;
      readonly atMs: number;
      readonly reason: string;
    }
  /** A write was sent. `atMs` was read before the check that allowed it. */
  | { readonly type: 'write'; readonly lock: string; readonly token: string; readonly atMs: number }
  /** The process was paused in this interval. `checks` has the first check of each hold afterwards. */
  | { readonly type: 'paused'; readonly fromMs: number; readonly toMs: number; readonly checks: readonly FirstCheck[] };

export interface FirstCheck {
  readonly lock: string;
  readonly token: string;
  readonly held: boolean;
}

/** An event with the name of its holder. */
export type HolderRecord = HolderEvent & { readonly holder: string };

/** The cluster admitted this token. `atMs` is when a watch observed it, which is slightly later. */
export interface Admission {
  readonly lock: string;
  readonly token: string;
  readonly atMs: number;
}

export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
