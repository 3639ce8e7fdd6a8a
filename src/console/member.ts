/** What this page asks a member. Keeps the token of whoever signed in, in memory only. */
import { answering } from './answering.ts';

/** An answer that is a refusal, or none. `status` is HTTP's; 0 without an answer. */
export class Refusal extends Error {
  readonly status: number;

  constructor(status: number, text: string) {
    super(text);
    this.status = status;
  }

  /** Nobody is signed in, or no longer. */
  get asksWho(): boolean {
    return this.status === 401 || this.message.endsWith('user name is empty');
  }
}

/** Figures are texts in JSON, as 64 bits are more than a number holds. What is 0, false or empty is left out. */
export interface Totals {
  readonly up_ms?: string;
  readonly renewals?: string;
  readonly expiries?: string;
  readonly expiry_lag_ms?: string;
}
export interface Report extends Totals {
  /** Every few seconds, the oldest first. */
  readonly history?: readonly Totals[];
  readonly release?: string;
  readonly leader?: string;
  readonly term?: string;
  readonly commit_index?: string;
  readonly applied_index?: string;
  readonly size_bytes?: string;
  readonly errors?: readonly string[];
  readonly frozen_left_ms?: string;
  readonly problems?: readonly { readonly member: string; readonly kind: string }[];
  readonly longest_pause_ms?: string;
  readonly heaviest_clients?: readonly ClientLoadJson[];
  readonly lines?: readonly LogLine[];
  readonly round_trips?: readonly { readonly member?: string; readonly microseconds?: string }[];
}
export type ClientLoadJson = Readonly<Record<string, string>>;
export interface LogLine {
  readonly time_ms?: string;
  readonly level?: string;
  readonly text?: string;
  /** JSON. */
  readonly fields?: string;
}
export interface MemberLook {
  readonly id: string;
  readonly name?: string;
  readonly client_urls?: readonly string[];
  readonly is_learner?: boolean;
  readonly report?: Report;
}
export interface Look {
  readonly header: { readonly member_id: string };
  readonly members: readonly MemberLook[];
}
export interface SoonLease {
  readonly id: string;
  readonly ttl_ms?: string;
  readonly granted_ttl_ms: string;
  readonly keys?: readonly string[];
  readonly key_count?: string;
}
export interface Soonest {
  readonly leases?: readonly SoonLease[];
  readonly count?: string;
  readonly exact?: boolean;
}

const answerMsMax = 8_000;
const streamMsMax = 30_000;
let token: string | undefined;

async function post(url: string, requests: readonly object[], waitMsMax: number): Promise<Response> {
  const headers = token === undefined ? {} : { Authorization: token };
  const body = requests.map((request) => JSON.stringify(request)).join('\n');
  const answer = await fetch(url, { method: 'POST', body, headers, signal: AbortSignal.timeout(waitMsMax) }).catch(
    () => {
      throw new Refusal(0, 'it does not answer');
    },
  );
  if (answer.ok) return answer;
  const { message } = (await answer.json().catch(() => ({}))) as { readonly message?: string };
  throw new Refusal(answer.status, message ?? answer.statusText);
}

/** Throws a `Refusal`. */
export async function ask<T>(
  path: string,
  request: object,
  { origin = answering(), waitMsMax = answerMsMax } = {},
): Promise<T> {
  return (await (await post(`${origin}${path}`, [request], waitMsMax)).json()) as T;
}

/** The answers of a stream, a line each. Leaving the loop ends it. */
export async function* follow<T>(path: string, requests: readonly object[]): AsyncGenerator<T> {
  const { body } = await post(`${answering()}${path}`, requests, streamMsMax);
  if (body === null) return;
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  try {
    let rest = '';
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      const lines = (rest + part.value).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        const { result, error } = JSON.parse(line) as { result?: T; error?: { message?: string } };
        if (result === undefined) throw new Error(error?.message);
        yield result;
      }
    }
  } finally {
    await reader.cancel();
  }
}

/** Throws a `Refusal` if the password is wrong. */
export async function signIn(name: string, password: string): Promise<void> {
  token = (await ask<{ readonly token: string }>('/v3/auth/authenticate', { name, password })).token;
}

export function signOut(): void {
  token = undefined;
}

export const isSignedIn = (): boolean => token !== undefined;
/** `history`: with the totals of the last minutes. */
export const look = (history: boolean): Promise<Look> => ask('/v1/cluster/look', { history });
/** Whether there is no such lease any more. */
export const hasEnded = async (ID: string): Promise<boolean> =>
  (await ask<{ readonly TTL?: string }>('/v3/lease/timetolive', { ID })).TTL === '-1';
export const soonest = (limit: number): Promise<Soonest> => ask('/v1/lease/soonest', { limit });
