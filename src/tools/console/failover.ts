/**
 * Selects the member that the page queries: the one that served the page or, while that is down or has no quorum,
 * another one. Failover may be impossible, because members can advertise addresses that the browser cannot reach.
 * Behind `leasectl console`, the command selects the member, and the page talks to the command alone.
 */

const failoverTimeoutMs = 2_000;
const failbackTimeoutMs = 5_000;

export type Check = 'readyz' | 'livez';

let origin = '';
let isCheckingOwn = false;
let origins: readonly string[] = [];

/** The flags with which `leasectl console` reaches the cluster; undefined if a member has served the page. */
export function commandFlags(): readonly string[] | undefined {
  const content = document.querySelector<HTMLMetaElement>('meta[name="leasectl-flags"]')?.content;
  return content === undefined ? undefined : JSON.parse(decodeURIComponent(content));
}

export const isBehindCommand = (): boolean => commandFlags() !== undefined;

/** The URL of a path on the member at this origin. The command's paths begin with its secret. */
export function urlOf(target: string, path: string): string {
  if (!isBehindCommand()) return `${target}${path}`;
  return `/${location.pathname.split('/')[1]}${target === '' ? '' : `/member/${encodeURIComponent(target)}`}${path}`;
}

/** The origins of all members, including an empty string for the one that served the page. */
export const allOrigins = (): readonly string[] => ['', ...origins.filter((each) => each !== location.origin)];

/** Call with the client URLs of all members. */
export function recordClientUrls(urls: readonly string[]): void {
  origins = urls.filter((url) => /^https?:/.test(url)).map((url) => new URL(url).origin);
}

/** Firefox sends a client certificate to other members only with `include`, which they allow for a listed URL. */
export const credentials = (): RequestCredentials => (origins.includes(location.origin) ? 'include' : 'same-origin');

/** The origin of the selected member, or an empty string for the member that served the page. */
export const currentOrigin = (): string => origin;

/** Whether the selected member is the page's own, which is the one that served it. */
export const usesOwnMember = (): boolean => origin === '';

/**
 * Switches to whichever member first reports that it is ready: the one that served the page, or one at these URLs. With
 * `livez`, any running member will do. Resolves to whether any passed the check.
 */
export async function failOver(urls: readonly string[], check: Check): Promise<boolean> {
  const others = isBehindCommand() ? [] : urls.map((url) => new URL(url).origin);
  const checks = ['', ...others].map((each) => checkHealth(each, check, failoverTimeoutMs));
  const first = await Promise.any(checks).catch(() => undefined);
  origin = first ?? origin;
  return first !== undefined;
}

/** Whether the selected member passes the check. */
export function passes(check: Check): Promise<boolean> {
  return checkHealth(origin, check, failoverTimeoutMs).then(
    () => true,
    () => false,
  );
}

/** Switches back to the member that served the page, if it is ready. Call this periodically. */
export async function failBack(): Promise<void> {
  if (usesOwnMember() || isCheckingOwn) return;
  isCheckingOwn = true;
  origin = await checkHealth('', 'readyz', failbackTimeoutMs).catch(() => origin);
  isCheckingOwn = false;
}

/** Rejects unless a member at this origin passes the check. */
async function checkHealth(target: string, check: Check, timeoutMs: number): Promise<string> {
  const { ok } = await fetch(urlOf(target, `/${check}`), {
    credentials: credentials(),
    signal: AbortSignal.timeout(timeoutMs),
  });
  if (!ok) throw new Error(`the member fails /${check}`);
  return target;
}
