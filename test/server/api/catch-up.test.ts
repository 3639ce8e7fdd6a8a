/** Tests when a member counts as catching up, in simulated time (K5). */
import { expect, test } from 'vitest';
import { CatchUp, type CatchUpPhase } from '../../../src/server/api/catch-up.ts';
import { hostClock } from '../../../src/server/api/host-clock.ts';
import type { Member, RequestContext } from '../../../src/server/api/member.ts';
import { UnavailableError } from '../../../src/server/api/wire/errors.ts';
import { FakeMember } from './fake-member.ts';

const template = new FakeMember({ electionTimeoutMs: 1_000 });

/** A follower whose barriers take `lagMs`. */
class LaggingMember {
  readonly options = template.options;
  readonly clock = { ...hostClock, nowMs: () => this.#nowMs };
  readonly catchUp = new CatchUp(this);
  leader = 7n;
  isLeader = false;
  leaderLink = undefined;
  isCutOff = false;
  suspendReason: Member['suspendReason'];
  lagMs = Number.POSITIVE_INFINITY;
  /** A member suspends its request timeouts while it applies a long command (V3). */
  suspendsTimeouts = false;
  #nowMs = 0;
  #pollBarrier: (() => void) | undefined;

  status(): ReturnType<Member['status']> {
    return { ...template.status(), leader: this.leader, isLeader: this.isLeader };
  }

  header() {
    return { memberId: 1n };
  }

  problems() {
    return this.leaderLink === undefined ? [] : [{ member: this.leader, kind: this.leaderLink }];
  }

  barrier({ timeoutMs = 7_000 }: RequestContext): Promise<void> {
    const startMs = this.#nowMs;
    return new Promise((resolve, reject) => {
      this.#pollBarrier = () => {
        if (this.#nowMs - startMs >= this.lagMs) resolve();
        else if (this.#nowMs - startMs >= timeoutMs && !this.suspendsTimeouts) reject(new UnavailableError('timedOut'));
      };
    });
  }

  /** Returns the phase after `ms`. `step` runs every 100 ms. */
  async after(ms: number, step = (): unknown => undefined): Promise<CatchUpPhase> {
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs;) {
      this.#nowMs += 100;
      step();
      this.#pollBarrier?.();
      await Promise.resolve();
      this.catchUp.update();
    }
    return this.catchUp.phase;
  }
}

function started(properties: Partial<LaggingMember> = {}): LaggingMember {
  const member = Object.assign(new LaggingMember(), properties);
  member.catchUp.begin();
  return member;
}

async function running(): Promise<LaggingMember> {
  const member = started({ lagMs: 0 });
  expect(await member.after(100)).toBe('current');
  member.lagMs = Number.POSITIVE_INFINITY;
  return member;
}

test('a follower is behind after an election timeout, and for as long as it takes to catch up', async () => {
  const member = started();
  expect([await member.after(900), await member.after(300), await member.after(600_000)]).toEqual([
    'checking',
    'behind',
    'behind',
  ]);
  member.lagMs = 0;
  expect(await member.after(200)).toBe('current');
});

test('the time without a leader does not make a starting member behind', async () => {
  const member = started({ leader: 0n });
  await member.after(2_500);
  member.leader = 7n;
  expect(await member.after(900)).toBe('checking');
});

test.each([
  [2_500, 'current'],
  [3_500, 'behind'],
])('a follower that stays %i ms behind under sustained writes is %s', async (lagMs, phase) => {
  expect(await started({ lagMs }).after(60_000)).toBe(phase);
});

test('a barrier that completes late does not count, even if it has not timed out', async () => {
  const member = started({ lagMs: 10_000, suspendsTimeouts: true });
  expect(await member.after(60_000)).toBe('behind');
  member.lagMs = 0;
  expect(await member.after(200)).toBe('current');
});

test.each([
  ['has no leader', { leader: 0n }],
  ['hears a leader but cannot reach it', { isCutOff: true, leaderLink: 'one_way_link' }],
])('a member that %s serves its own state after three election timeouts', async (_, fault) => {
  const starting = started(fault);
  expect([await starting.after(2_900), await starting.after(100), await starting.after(60_000)]).toEqual([
    'checking',
    'isolated',
    'isolated',
  ]);
  const behind = started();
  await behind.after(5_000);
  Object.assign(behind, fault);
  expect([await behind.after(2_900), await behind.after(100)]).toEqual(['behind', 'isolated']);
});

test('a member stays behind while replication fills its link and makes it count as cut off', async () => {
  const member = started({ isCutOff: true, leaderLink: 'slow_link' });
  expect([await member.after(1_200), await member.after(60_000)]).toEqual(['behind', 'behind']);
  expect(await member.after(10_000, () => member.catchUp.onSnapshotData())).toBe('behind');
});

test('a leader that applies its own log refuses no client, and delays them for ten election timeouts at most', async () => {
  const member = started({ isLeader: true });
  expect([await member.after(9_900), await member.after(100)]).toEqual(['checking', 'current']);
});

test('a member that was cut off catches up when it is connected again', async () => {
  const member = await running();
  member.isCutOff = true;
  expect(await member.after(100)).toBe('isolated');
  member.isCutOff = false;
  expect([await member.after(100), await member.after(1_200)]).toEqual(['checking', 'behind']);
});

test('a member that returns over a slow link catches up while it still counts as cut off', async () => {
  const member = Object.assign(await running(), { isCutOff: true, leaderLink: 'unreachable' });
  expect([await member.after(200), await member.after(1_000)]).toEqual(['isolated', 'isolated']);
  member.leaderLink = 'slow_link';
  expect([await member.after(100), await member.after(1_200)]).toEqual(['checking', 'behind']);
});

test.each([
  ['whose disk hangs', { problems: () => [{ member: 1n, kind: 'hung_disk' }] }],
  ['that leads without a quorum', { isLeader: true }],
])('a member %s keeps serving its own state', async (_, fault) => {
  const member = Object.assign(await running(), { isCutOff: true }, fault);
  expect([await member.after(200), await member.after(2_000)]).toEqual(['isolated', 'isolated']);
});

test('a member that has long been behind does not serve because it leads for a moment', async () => {
  const member = started();
  await member.after(20_000);
  member.isLeader = true;
  expect(await member.after(400)).toBe('checking');
  member.isLeader = false;
  expect(await member.after(100)).toBe('behind');
});

test.each([
  [Number.POSITIVE_INFINITY, 'behind'],
  [0, 'current'],
])(
  'a leader that served before it had caught up, and then lagged by %d ms, is %s as a follower',
  async (lagMs, phase) => {
    const member = started({ isLeader: true });
    expect(await member.after(20_000)).toBe('current');
    member.lagMs = lagMs;
    await member.after(200);
    Object.assign(member, { isLeader: false, lagMs: Number.POSITIVE_INFINITY });
    expect(await member.after(1_300)).toBe(phase);
  },
);

test('a running member catches up when a snapshot arrives, but not after an election or because it is slow', async () => {
  const member = await running();
  member.leader = 0n;
  await member.after(2_000);
  member.leader = 8n;
  expect(await member.after(10_000)).toBe('current');
  member.catchUp.onSnapshotData();
  expect(await member.after(1_000)).toBe('behind');
});

test('D6: a corrupt member does not hide its error behind catching up', async () => {
  const member = started({ suspendReason: 'corrupt' });
  await member.after(100);
  member.catchUp.onSnapshotData();
  expect([member.catchUp.phase, await member.after(10_000)]).toEqual(['isolated', 'isolated']);
});

test('D6: a barrier that completes does not make a corrupt member current', async () => {
  const member = started({ lagMs: 300, suspendReason: 'corrupt' });
  const phases: CatchUpPhase[] = [];
  member.catchUp.onChange(() => phases.push(member.catchUp.phase));
  await member.after(1_000);
  expect(phases).toEqual(['isolated']);
});

test('the hung disk of a third member does not keep one from catching up', async () => {
  const member = Object.assign(await running(), {
    isCutOff: true,
    problems: () => [{ member: 3n, kind: 'hung_disk' }],
  });
  expect(await member.after(2_000)).toBe('behind');
});

test('a member that lacks space refuses clients even if a barrier completes, and afterwards until it has caught up', async () => {
  const member = started({ lagMs: 300, lacksSpace: true });
  const phases = [];
  member.catchUp.onChange(() => phases.push(member.catchUp.phase));
  await member.after(5_000, () => member.catchUp.onSnapshotData());
  member.lacksSpace = false;
  await member.after(1_000);
  expect(phases).toEqual(['outOfSpace', 'checking', 'current']);
});
