/**
 * Selects the member that the page queries: the one that served the page or, while that is down, another one. Failover
 * may be impossible, because members can advertise addresses that the browser cannot reach.
 */

const failoverTimeoutMs = 2_000;
const failbackTimeoutMs = 5_000;

let origin = '';
let isProbing = false;

/** The origin of the selected member, or an empty string for the member that served the page. */
export const currentOrigin = (): string => origin;

/** Switches to whichever of these members first reports that it is ready, if any does. */
export async function failOver(urls: readonly string[]): Promise<void> {
  origin = await Promise.any(urls.map((url) => probe(new URL(url).origin, failoverTimeoutMs))).catch(() => origin);
}

/** Switches back to the member that served the page, if it is ready. Call this periodically. */
export async function failBack(): Promise<void> {
  if (origin === '' || isProbing) return;
  isProbing = true;
  origin = await probe('', failbackTimeoutMs).catch(() => origin);
  isProbing = false;
}

/** Rejects unless a member is ready at this origin. */
async function probe(target: string, timeoutMs: number): Promise<string> {
  const { ok } = await fetch(`${target}/readyz`, { signal: AbortSignal.timeout(timeoutMs) });
  if (!ok) throw new Error('the member is not ready');
  return target;
}
