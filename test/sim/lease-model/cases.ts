/**
 * The model checker's shortest counterexamples, as scripts. Each violates a lease invariant if one rule is removed from
 * the protocol, and passes with all rules in place.
 */

import type { ModelMember } from './member.ts';
import { LeaseModel, leaseId, ttlMs } from './model.ts';

export interface ModelCase {
  /** Mutants refer to the case by this number. */
  readonly number: number;
  readonly name: string;
  /** Default: `ttlMs`. */
  readonly grantedMs?: number;
  /** Throws a `Violation` if an invariant is broken. */
  readonly script: (model: LeaseModel, members: Pick<LeaseModel, 'a' | 'b' | 'c'>) => void;
}

/** Long enough for a checkpoint to be due before the deadline. */
const checkpointedTtlMs = 20_000;

/** Makes the leader propose a checkpoint. With `applied`, it is also replicated to B and applied by the leader. */
function checkpoint(model: LeaseModel, upTo: 'proposed' | 'applied'): void {
  const { a, b } = model;
  model.advance(12_000);
  model.decide(a);
  if (upTo === 'proposed') return;
  commit(model, a, b);
}

/** Replicates the leader's log to `voter`, and applies it on the leader. */
function commit(model: LeaseModel, leader: ModelMember, voter: ModelMember): void {
  model.replicate(leader, voter);
  model.apply(leader);
}

/** Elects `candidate`, and commits and applies its whole log. */
function takeOver(model: LeaseModel, candidate = model.b, voter = model.c): void {
  model.elect(candidate, voter);
  commit(model, candidate, voter);
}

/** Proposes the due expirations and replicates them to a quorum. */
function expire(model: LeaseModel, leader = model.b, voter = model.c): void {
  model.decide(leader);
  model.replicate(leader, voter);
}

/** Sends a keep-alive, completes its round, and responds if the protocol allows it. */
function renew(model: LeaseModel, leader: ModelMember, voter: ModelMember): void {
  model.keepAlive(leader);
  model.deliver(leader, model.round(leader, voter));
  model.respond(leader);
}

/** Runs a case. Throws a `Violation` if an invariant is broken. */
export function runModelCase({ grantedMs = ttlMs, script }: ModelCase): void {
  const model = new LeaseModel(grantedMs);
  script(model, model);
}

export const modelCases: readonly ModelCase[] = [
  {
    number: 1,
    name: 'a response without a round',
    script: (model) => {
      takeOver(model);
      model.advancePastDeadline();
      model.keepAlive(model.a);
      expire(model);
      model.respond(model.a);
    },
  },
  {
    number: 2,
    name: 'a round begun before the request arrived',
    script: (model, { a, b }) => {
      model.keepAlive(a);
      const round = model.round(a, b);
      model.advancePastDeadline();
      takeOver(model);
      model.advancePastDeadline();
      model.keepAlive(a);
      expire(model);
      model.deliver(a, round);
      model.respond(a);
    },
  },
  {
    number: 3,
    name: 'no entry of the own term applied',
    script: (model, { a, b, c }) => {
      model.advancePastDeadline();
      model.elect(b, c);
      model.decide(a);
      model.keepAlive(b);
      const round = model.round(b, a);
      model.elect(a, c);
      model.replicate(a, c);
      model.deliver(b, round);
      model.respond(b);
    },
  },
  {
    number: 4,
    name: 'a checkpoint in flight is ignored',
    grantedMs: checkpointedTtlMs,
    script: (model, { a, b, c }) => {
      checkpoint(model, 'proposed');
      renew(model, a, b);
      model.replicate(a, b, false);
      takeOver(model, b, c);
      model.advance(8_100);
      expire(model);
    },
  },
  {
    number: 5,
    name: 'a clear is not checked',
    grantedMs: checkpointedTtlMs,
    script: (model, { a, b, c }) => {
      checkpoint(model, 'applied');
      renew(model, a, b);
      model.decide(a);
      takeOver(model, b, c);
      model.advance(8_100);
      expire(model);
      model.respond(a);
    },
  },
  {
    number: 6,
    name: 'blocking entries are not rechecked after the clear',
    grantedMs: checkpointedTtlMs,
    script: (model, { a, b }) => {
      checkpoint(model, 'applied');
      model.advance(7_900);
      renew(model, a, b);
      model.decide(a);
      commit(model, a, b);
      model.advance(200);
      model.decide(a);
      model.respond(a);
      model.replicate(a, b);
    },
  },
  {
    number: 7,
    name: 'an expire in flight is ignored',
    script: (model, { a, b }) => {
      model.advancePastDeadline();
      model.decide(a);
      model.keepAlive(a);
      model.replicate(a, b, false);
      model.deliver(a, model.round(a, b));
      model.respond(a);
    },
  },
  {
    number: 8,
    name: 'decided, and not yet in the log',
    script: (model, { a, b }) => {
      model.advancePastDeadline();
      a.raft.busy = true;
      model.decide(a);
      renew(model, a, b);
      a.raft.busy = false;
      model.decide(a);
      model.decide(a);
      model.replicate(a, b);
    },
  },
  {
    number: 9,
    name: 'forwarded without a term check',
    script: (model, { a, b, c }) => {
      model.advancePastDeadline();
      model.decide(a);
      takeOver(model, b, c);
      renew(model, b, c);
      a.raft.leader = b.id;
      model.replicate(b, a);
      model.decide(a);
      model.deliverForwards(a, b);
      model.decide(b);
      model.replicate(b, c);
    },
  },
  {
    number: 10,
    name: 'leadership lost and won again, and the old request continues',
    script: (model, { a, b, c }) => {
      model.advancePastDeadline();
      model.decide(a);
      model.keepAlive(a);
      const round = model.round(a, b);
      model.elect(c, b);
      model.elect(a, b);
      model.replicate(a, b);
      model.deliver(a, round);
      model.respond(a);
    },
  },
  {
    number: 11,
    name: 'checked, then a pause, then renewed',
    script: (model, { a, b }) => {
      model.advancePastDeadline();
      model.keepAlive(a);
      model.deliver(a, model.round(a, b));
      model.decide(a);
      model.replicate(a, b);
      model.respond(a);
    },
  },
  {
    number: 12,
    name: 'a deadline that is set, not raised',
    script: (model, { a, b }) => {
      model.advance(1_000);
      model.keepAlive(a);
      model.advance(ttlMs - 500);
      renew(model, a, b);
      model.advance(600);
      expire(model, a, b);
    },
  },
  {
    number: 13,
    name: 'a promotion dated from the campaign',
    script: (model, { a, b, c }) => {
      Object.assign(b.raft, { role: 'preCandidate', leader: 0n });
      b.leaderTasks.demoteIfDeposed();
      model.advancePastDeadline();
      model.keepAlive(a);
      const round = model.round(a, c);
      takeOver(model, b, c);
      expire(model);
      model.deliver(a, round);
      model.respond(a);
    },
  },
  {
    number: 14,
    name: 'primary from the election, before the own entry is applied',
    grantedMs: checkpointedTtlMs,
    script: (model, { a, b, c }) => {
      checkpoint(model, 'applied');
      model.replicate(a, b);
      model.apply(b);
      renew(model, a, b);
      model.decide(a);
      commit(model, a, b);
      model.respond(a);
      model.elect(b, c);
      b.leaderTasks.continuePromotion();
      model.replicate(b, c);
      model.apply(b);
      model.advance(8_100);
      expire(model);
    },
  },
  {
    number: 15,
    name: 'deadlines kept over a demotion',
    script: (model, { a, b, c }) => {
      model.advancePastDeadline();
      takeOver(model, b, c);
      renew(model, b, c);
      model.replicate(b, a);
      takeOver(model, a, c);
      expire(model, a, c);
    },
  },
  {
    number: 15.5,
    name: 'what was decided before a demotion is proposed after the next promotion',
    script: (model, { a, b, c }) => {
      model.advancePastDeadline();
      model.decide(a);
      takeOver(model, b, c);
      renew(model, b, c);
      model.replicate(b, a);
      takeOver(model, a, c);
      expire(model, a, c);
    },
  },
  {
    number: 16,
    name: 'an expire without a stamp ends a regranted lease',
    script: (model, { a, b }) => {
      model.advancePastDeadline();
      model.propose(a, { type: 'revoke', id: leaseId });
      model.propose(a, { type: 'grant', id: leaseId, ttlMs });
      model.decide(a);
      model.replicate(a, b);
    },
  },
  {
    number: 16.5,
    name: 'a checkpoint without a stamp marks a regranted lease',
    grantedMs: checkpointedTtlMs,
    script: (model, { a, b }) => {
      model.advance(12_000);
      model.propose(a, { type: 'revoke', id: leaseId });
      model.propose(a, { type: 'grant', id: leaseId, ttlMs: checkpointedTtlMs });
      model.decide(a);
      model.replicate(a, b);
    },
  },
  {
    number: 17,
    name: "a client's revoke in flight is ignored",
    script: (model, { a, b }) => {
      model.propose(a, { type: 'revoke', id: leaseId });
      model.replicate(a, b, false);
      model.advance(1);
      renew(model, a, b);
    },
  },
  {
    number: 18,
    name: 'not found, reported by a leader that has not applied the grant',
    script: (model, { a, b }) => {
      model.propose(a, { type: 'grant', id: 8n, ttlMs });
      model.replicate(a, b);
      model.apply(b);
      model.keepAlive(a, 8n);
      model.deliver(a, model.round(a, b));
      model.respond(a);
    },
  },
];
