/** The states in which one member refuses or delays work, while the others are healthy. */
import type { SpaceReport } from '../../../../src/core/node/input.ts';
import type { AlarmKind } from '../../../../src/core/store/commands/command.ts';
import { type FaultContext, faults } from '../faults.ts';

type Fault = (context: FaultContext, ms: number) => Promise<void>;

const mebibyte = 2 ** 20;
const enoughSpace: SpaceReport = { type: 'diskSpace', freeBytes: 2 ** 40, reserveBytes: 64 * mebibyte };

function shortage(report: Partial<SpaceReport>): Fault {
  return async ({ cluster, member }, ms) => {
    member.enqueue(member.boot, { ...enoughSpace, ...report });
    await cluster.sleep(ms);
    member.enqueue(member.boot, enoughSpace);
  };
}

/** An alarm makes every member reject requests with a permanent error, so it lasts only for a moment. */
function briefAlarm(kind: AlarmKind): Fault {
  return async ({ cluster, random, member }, ms) => {
    const propose = (action: 'activate' | 'deactivate'): void => {
      const command = { type: 'alarm', action, member: member.id, kind } as const;
      member.enqueue(member.boot, { type: 'propose', command, timeoutMs: 5_000, reply: () => {} });
    };
    propose('activate');
    await cluster.sleep(random.between(1_000, 3_000));
    propose('deactivate');
    await cluster.sleep(ms);
  };
}

export const shortages = {
  'low-disk': shortage({ freeBytes: 40 * mebibyte }),
  /** The leader stops replicating to the member. */
  'full-disk': shortage({ freeBytes: 10 * mebibyte }),
  'low-memory': shortage({ memoryLow: true, memorySpareBytes: -mebibyte }),
} satisfies Record<string, Fault>;

export const memberFaults = {
  ...shortages,
  isolate: faults.isolate,
  cut: faults.cut,
  crash: faults.crash,
  pause: faults.pause,
  'limited-bandwidth': faults['limited-bandwidth'],
  async 'hung-disk'({ cluster, member }, ms) {
    member.diskHangsUntilMs = cluster.nowMs + ms;
    await cluster.sleep(ms);
  },
  async 'corrupt-state'({ cluster, member }, ms) {
    member.node?.corruptionChecker.halt();
    await cluster.sleep(ms);
  },
  'corrupt-alarm': briefAlarm('corrupt'),
  'nospace-alarm': briefAlarm('noSpace'),
} satisfies Record<string, Fault>;

export type MemberFault = keyof typeof memberFaults;
