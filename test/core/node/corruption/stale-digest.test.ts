import { expect, test, vi } from 'vitest';
import type { ActiveTime } from '../../../../src/core/lessor/primary/time.ts';
import { CorruptionChecker } from '../../../../src/core/node/corruption/checker.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';

test('a former leader whose state is dropped before its own digest is compared still reports it as missing', () => {
  const configuration = { voters: [1n, 2n, 3n], learners: [] };
  const log = { lastIndex: 0, termAt: () => 0, ownTermCommitted: true };
  const raft = { id: 1n, role: 'leader', term: 1, configuration, ...log, discardState: vi.fn() };
  const ports = { peers: { send: vi.fn() }, report: vi.fn() };
  const clients = { rejectAll: vi.fn(), proposals: { submit: vi.fn() } };
  const backendWriter = { invalidate: vi.fn() };
  const parts = [raft, ports, clients, backendWriter] as unknown as ConstructorParameters<typeof CorruptionChecker>;
  const checker = new CorruptionChecker(...parts);
  const machine = new StateMachine();
  checker.tick(machine, 0 as ActiveTime);
  for (const from of [2n, 3n]) {
    checker.receive(
      { type: 'digestResponse', from, to: 1n, term: 1, index: 0, entryTerm: 0, digest: 'other' },
      machine,
    );
  }
  raft.role = 'follower';
  checker.suspendForMissingState();
  checker.tick(new StateMachine(), 100 as ActiveTime);
  expect(checker.suspendReason).toBe('noLeader');
});
