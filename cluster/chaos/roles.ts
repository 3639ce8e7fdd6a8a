/** Tracks the role that each member reports. It polls the status endpoint, which is much cheaper than /metrics. */
import { setTimeout as pause } from 'node:timers/promises';
import type { MemberProcess } from '../launcher/member-process.ts';
import { until } from '../launcher/poll.ts';
import { nowMs } from './now.ts';
import type { Role, Span, Timeline } from './timeline.ts';

const pollMs = 200;

export class RoleTracker {
  readonly #spans = new Map<string, Span[]>();
  readonly #startedMs: number;
  readonly #loops: readonly Promise<void>[];
  #running = true;

  constructor(startedMs: number, members: readonly MemberProcess[]) {
    this.#startedMs = startedMs;
    this.#loops = members.map((member) => this.#watch(member));
  }

  async stop(): Promise<Timeline['members']> {
    this.#running = false;
    await Promise.all(this.#loops);
    return [...this.#spans].map(([name, spans]) => ({ name, spans }));
  }

  async #watch(member: MemberProcess): Promise<void> {
    const spans: Span[] = [];
    this.#spans.set(member.name, spans);
    while (this.#running) {
      const atMs = nowMs() - this.#startedMs;
      const role = await fetchRole(member);
      const last = spans.at(-1);
      if (last !== undefined) last.toMs = atMs;
      if (last?.role !== role) spans.push({ role, fromMs: atMs, toMs: atMs });
      await pause(pollMs);
    }
  }
}

/** Resolves with the leader as soon as there is one. */
export async function waitForLeader(members: readonly MemberProcess[], timeoutMs = 30_000): Promise<MemberProcess> {
  const findLeader = async (): Promise<MemberProcess | undefined> =>
    members[(await Promise.all(members.map(fetchRole))).indexOf('leads')];
  return await until(findLeader, 'a leader', timeoutMs, 20);
}

async function fetchRole({ endpoint }: MemberProcess): Promise<Role> {
  try {
    const response = await fetch(`http://${endpoint}/v3/maintenance/status`, {
      method: 'POST',
      body: '{}',
      signal: AbortSignal.timeout(1_000),
    });
    const { header, leader = '0' } = (await response.json()) as { header: { member_id: string }; leader?: string };
    if (leader === '0') return 'leaderless';
    return leader === header.member_id ? 'leads' : 'follows';
  } catch {
    return 'silent';
  }
}
