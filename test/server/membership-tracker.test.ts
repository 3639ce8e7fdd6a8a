import { expect, test } from 'vitest';
import { encodeMembership, type Membership } from '../../src/core/raft/confchange/membership.ts';
import type { Logger } from '../../src/server/log/logger.ts';
import { MembershipTracker } from '../../src/server/membership-tracker.ts';

function list(number: number, voters: readonly bigint[], learners: readonly bigint[] = [], host = 'h'): Membership {
  const ids = [...voters, ...learners].sort();
  return {
    configuration: { voters, learners },
    members: ids.map((id) => ({ id, name: '', peerUrls: [`http://${host}${id}:1`] })),
    change: { number, autoPromote: [], origin: { member: 1n, boot: 1, seq: 1 } },
  };
}

test('each change is logged once with the member’s URLs, and lists from before startup are not', () => {
  const lines: string[] = [];
  const persisted: Uint8Array[] = [];
  const log = { info: (text: string, { urls }: { urls: string }) => lines.push(`${text} ${urls}`) };
  const tracker = new MembershipTracker(
    list(4, [1n]),
    { updateMembers: (payload) => persisted.push(payload) },
    log as unknown as Logger,
  );
  for (const next of [
    list(3, [1n, 2n]),
    list(4, [1n]),
    list(5, [1n], [3n]),
    list(6, [1n, 3n]),
    list(7, [1n, 3n], [], 'k'),
    list(8, [3n], [], 'k'),
  ]) {
    tracker.applied(encodeMembership(next));
  }
  expect(persisted).toHaveLength(6);
  expect(lines).toEqual([
    'added a member http://h3:1',
    'a member was promoted to voter http://h3:1',
    'a member has new peer URLs http://k1:1',
    'a member has new peer URLs http://k3:1',
    'removed a member http://k1:1',
  ]);
  expect(tracker.members.map(({ id }) => id)).toEqual([3n]);
});
