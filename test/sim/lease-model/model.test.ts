/** Runs the model checker's counterexamples against the real code, in which none may violate an invariant. */
import { expect, test } from 'vitest';
import { modelCases, runModelCase } from './cases.ts';
import { changeCases } from './membership-cases.ts';
import { LeaseModel } from './model.ts';

for (const modelCase of modelCases) test(`case ${modelCase.number}: ${modelCase.name}`, () => runModelCase(modelCase));

test.each(changeCases)('voters change: $name', ({ without, breaks, script }) => {
  script(new LeaseModel());
  expect(() => {
    script(new LeaseModel(undefined, without));
  }).toThrow(expect.objectContaining({ invariant: breaks }));
});

test('the model can renew, checkpoint, clear and expire a lease', () => {
  const model = new LeaseModel(20_000);
  const { a, b } = model;
  const renew = (): string | undefined => {
    const request = model.keepAlive(a);
    model.deliver(a, model.round(a, b));
    model.respond(a);
    return request.response;
  };
  expect(renew()).toBe('alive');
  model.advance(12_000);
  model.decide(a);
  model.replicate(a, b);
  model.apply(a);
  expect(a.machine.lessor.remainingMsAt(0)).toBeGreaterThan(7_000);
  expect(renew()).toBeUndefined();
  model.decide(a);
  model.replicate(a, b);
  model.apply(a);
  expect(a.machine.lessor.remainingMsAt(0)).toBe(0);
  model.respond(a);
  expect(renew()).toBe('alive');
  model.advance(21_000);
  model.decide(a);
  model.replicate(a, b);
  model.apply(a);
  expect(a.machine.lessor.count).toBe(0);
  expect(renew()).toBe('gone');
});
