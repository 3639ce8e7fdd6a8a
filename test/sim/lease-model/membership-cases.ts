/**
 * Scripts in which the set of voters changes. Each passes with all rules, and violates an invariant without the rule
 * that it names. `test/model` searches every interleaving under the same rules.
 */
import type { ChangeRule, LeaseModel } from './model.ts';

export interface ChangeCase {
  readonly name: string;
  readonly without: ChangeRule;
  readonly breaks: 'L1' | 'R4';
  readonly script: (model: LeaseModel) => void;
}

export const changeCases: readonly ChangeCase[] = [
  {
    name: 'a learner acknowledges the round of a deposed leader',
    without: 'votersOnly',
    breaks: 'L1',
    script: (model) => {
      const { a, b, c, d } = model;
      model.elect(b, c);
      model.replicate(b, c);
      model.apply(b);
      model.advancePastDeadline();
      model.keepAlive(a);
      model.decide(b);
      model.replicate(b, c);
      model.deliver(a, model.round(a, d));
      model.respond(a);
    },
  },
  {
    name: 'a removed voter acknowledges the round of a deposed leader',
    without: 'newestVoters',
    breaks: 'L1',
    script: (model) => {
      const { a, b, c, d } = model;
      model.change(a, b);
      model.replicate(a, c);
      model.change(a, d);
      model.replicate(a, c);
      model.apply(a);
      model.elect(c, d);
      model.replicate(c, d);
      model.apply(c);
      model.advancePastDeadline();
      model.keepAlive(a);
      model.decide(c);
      model.replicate(c, d);
      model.deliver(a, model.round(a, b));
      model.respond(a);
    },
  },
  {
    name: 'two voters are removed at once',
    without: 'oneChange',
    breaks: 'R4',
    script: (model) => {
      const { a, b, c, d } = model;
      model.change(a, b);
      model.change(a, c);
      model.advancePastDeadline();
      model.decide(a);
      model.replicate(a, d);
      model.elect(b, c);
      model.replicate(b, c);
    },
  },
  {
    name: 'two leaders remove one each, and the later one has committed nothing of its term',
    without: 'ownFirst',
    breaks: 'R4',
    script: (model) => {
      const { a, b, c, d } = model;
      model.change(a, d);
      for (const member of [c, d, b]) model.replicate(a, member);
      model.change(a, c);
      model.elect(b, c, d);
      model.change(b, a);
      model.replicate(b, c);
      model.elect(a, d);
      model.replicate(a, d);
    },
  },
];
