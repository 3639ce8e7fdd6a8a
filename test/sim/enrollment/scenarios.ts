/** Foundings that random faults reach too rarely. Each rejects with a `Violation`. */

import { Violation } from '../violation.ts';
import { foundingFaults, type Operator, runningFaults } from './faults.ts';
import { must } from './must.ts';
import { becomesComplete, runScript, startOver } from './run.ts';

const three = ['a', 'b', 'c'];

async function expectComplete(operator: Operator): Promise<void> {
  if (!(await becomesComplete(operator))) {
    throw new Violation('V15', 'a majority has lost its place, although no disk was lost');
  }
}

/** Lists the name in the file of every machine. */
function distribute(operator: Operator, name: string, url: string): void {
  operator.edit([[name, url]]);
  for (const machine of operator.machines.values()) machine.file = operator.file;
}

/** Before the deadline, two members lose their disks, and the data of the third is damaged. */
export function onlyUnusableData(seed: number) {
  return runScript(BigInt(seed), three, undefined, async (operator, { driver }) => {
    startOver(operator);
    await expectComplete(operator);
    for (const machine of operator.machines.values()) {
      machine.restart(100);
      if (machine.name === 'c') machine.isUnusable = true;
      else machine.wipe();
    }
    await driver.advance(8_000);
  });
}

/** Before the deadline, two members lose their disks while the third is down. */
export function survivorIsDown(seed: number) {
  return runScript(BigInt(seed), three, undefined, async (operator, { driver }) => {
    startOver(operator);
    await expectComplete(operator);
    for (const machine of operator.machines.values()) {
      machine.restart(machine.name === 'c' ? 60_000 : 100);
      if (machine.name !== 'c') machine.wipe();
    }
    await driver.advance(8_000);
  });
}

/** Before the deadline, a single member grows to three, and returns empty with its first file. */
export function growthBeforeDeadline(seed: number) {
  return runScript(BigInt(seed), ['a'], undefined, async (operator, world) => {
    startOver(operator);
    await expectComplete(operator);
    const first = must(operator.machines.get('a'));
    const firstFile = first.file;
    runningFaults.grow(operator, world);
    await expectComplete(operator);
    first.file = firstFile;
    first.restart(100);
    first.wipe();
    await world.driver.advance(3_000);
    await expectComplete(operator);
  });
}

/** Two processes compete as the founder. */
export function twoFounders(seed: number) {
  return runScript(BigInt(seed), three, undefined, async (operator, world) => {
    for (let round = 0; round < 20; round++) {
      startOver(operator);
      for (const machine of operator.machines.values()) machine.start();
      foundingFaults.twin(operator, world);
      await world.driver.advance(4_500);
      operator.repairAll();
    }
  });
}

/** The power fails as soon as the founder has its directory. */
export function powerLossAfterFounding(seed: number) {
  return runScript(BigInt(seed), three, undefined, async (operator, world) => {
    startOver(operator);
    for (let ms = 0; ms < 10_000 && must(operator.machines.get('a')).data === undefined; ms += 10) {
      await world.driver.advance(10);
    }
    foundingFaults['power loss'](operator, world);
    await expectComplete(operator);
  });
}

/** A new member has no room for the snapshot that it needs, and another one loses its disk. */
export function stuckLearner(seed: number) {
  // With an even seed, members keep few log entries.
  return runScript(BigInt(2 * seed), three, undefined, async (operator, world) => {
    startOver(operator);
    await expectComplete(operator);
    await world.driver.advance(5_000);
    distribute(operator, 'd', operator.newUrl());
    const learner = world.add('d', operator.file);
    learner.start();
    while (learner.data === undefined) await world.driver.advance(1);
    Object.defineProperty(learner.data.disks, 'canStage', { value: false });
    const lost = must([...operator.machines.values()].find((machine) => machine !== world.leader));
    lost.restart(100);
    lost.wipe();
    await world.driver.advance(200);
    await expectComplete(operator);
  });
}

/** A new machine runs under a name that only its own file lists, and returns empty with the right one. */
export function wrongName(seed: number) {
  return runScript(BigInt(seed), three, undefined, async (operator, world) => {
    startOver(operator);
    await expectComplete(operator);
    const url = operator.newUrl();
    const wrong = world.add('z', { listed: new Map([...operator.file.listed, ['z', url]]), foundUntilMs: 0 });
    wrong.start();
    await world.driver.advance(6_000);
    world.remove(wrong);
    distribute(operator, 'd', url);
    operator.machines.set('d', world.add('d', operator.file));
    must(operator.machines.get('d')).start();
    await expectComplete(operator);
  });
}

/** A member gets a new name in all files, and starts empty under it, although nobody has removed the old one. */
export function renameWithoutRemoval(seed: number) {
  return runScript(BigInt(seed), three, undefined, async (operator, world) => {
    startOver(operator);
    await expectComplete(operator);
    const old = must(operator.machines.get('c'));
    old.crash();
    distribute(operator, 'z', old.url);
    world.add('z', operator.file).start();
    await world.driver.advance(8_000);
  });
}

/** The clocks are set back by an hour just after the start. */
export function clockStepsBack(seed: number) {
  return runScript(BigInt(seed), three, undefined, async (operator, { driver, counts }) => {
    startOver(operator);
    await driver.advance(1_100);
    for (const { host } of operator.machines.values()) host.jumpWall(-3_600_000);
    await driver.advance(5_000);
    if (counts['foundings'] !== 1) throw new Violation('V15', 'no cluster was founded');
  });
}
