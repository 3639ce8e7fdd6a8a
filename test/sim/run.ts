/**
 * Runs a fault plan in two phases, like TigerBeetle's VOPR. The safety phase injects faults. The liveness phase heals a
 * random quorum, the core, which must then converge. `liveness.ts` checks that, and the observer checks everything
 * else.
 */

import { Checks } from './checks/checks.ts';
import { StockSession } from './clients/stock-session.ts';
import { Workload } from './clients/workload.ts';
import { withVirtualGlobals } from './cluster/virtual-globals.ts';
import type { FaultPlan } from './fault-plan/fault-plan.ts';
import {
  appliedByAll,
  awaitConvergence,
  awaitLeader,
  catchUpMsMax,
  checkCallsServed,
  checkCorruptionRepaired,
  checkLogsTruncated,
  checkQuiescent,
  checkWatchesCaughtUp,
  findServingMembers,
  type ServingMembers,
  sampleBackendIndexes,
  selectCore,
} from './liveness.ts';
import type { Observer, RunContext } from './observer.ts';
import { Failure, type RunHooks, type RunReport } from './report.ts';
import { Simulation } from './simulation.ts';

/** All checks of a run. */
export function allChecks(context: RunContext): Observer {
  return new Checks(context);
}

/** How long the load continues after healing. */
const loadMs = 10_000;
/** The idle period after the load, in which short leases expire. */
const quietMs = 15_000;

/** Throws a `Failure` at the first violation or unexpected error. */
export function runFaultPlan(plan: FaultPlan, hooks: RunHooks = {}): RunReport {
  let sim: Simulation | undefined;
  try {
    return withVirtualGlobals(() => {
      sim = new Simulation(plan, { observe: allChecks, ...hooks });
      return runPhases(sim);
    });
  } catch (error) {
    throw new Failure(plan, sim?.nowMs ?? 0, error);
  }
}

function runPhases(sim: Simulation): RunReport {
  const { plan, timeline, observer } = sim;
  new Workload(sim).begin();
  for (let i = 0; i < (plan.sessions ?? 0); i++) new StockSession(sim, i).begin();
  timeline.runUntil(plan.faultsMs);

  let core = sim.membership === undefined ? selectCore(sim) : sim.members;
  let serving: ServingMembers | undefined;
  if (core !== undefined) {
    sim.faults.heal(core);
    observer.healed(core, timeline.nowMs);
    sim.trace?.(-1, `HEAL ${core.map(({ name }) => name)}`);
    awaitLeader(sim, core);
    core = sim.membership?.awaitStable() ?? core;
    serving = findServingMembers(sim, core);
    sim.run(Math.max(0, plan.faultsMs + loadMs - timeline.nowMs));
  }
  sim.isLoadRunning = false;
  const revisionAfterLoad = appliedByAll(core ?? []);
  const backends = sampleBackendIndexes(sim);
  sim.run(catchUpMsMax);
  if (core !== undefined) checkWatchesCaughtUp(sim, core, revisionAfterLoad);
  sim.run(quietMs - 2 * catchUpMsMax);
  const revisionWhenIdle = appliedByAll(core ?? []);
  sim.run(catchUpMsMax);
  if (core !== undefined) {
    awaitConvergence(sim, core);
    checkCorruptionRepaired(core);
  }
  if (serving !== undefined) checkCallsServed(sim, serving);
  checkLogsTruncated(sim, core ?? [], backends);
  checkQuiescent(sim, core ?? []);
  observer.finished(
    (core ?? []).filter(({ up }) => up),
    revisionWhenIdle,
  );
  return buildReport(sim);
}

function buildReport(sim: Simulation): RunReport {
  const { plan, timeline, clients, members, faults } = sim;
  return {
    plan,
    traceHash: timeline.traceHash,
    simulatedMs: timeline.nowMs,
    events: timeline.eventsRun,
    entries: sim.appliedIndex,
    term: sim.leader?.node?.raft.term ?? 0,
    calls: clients.counts,
    callCount: clients.calls.length,
    watchEvents: clients.watchEvents,
    faults: faults.counts,
    faultCount: faults.count,
    crashes: members.reduce((sum, { crashes }) => sum + crashes, 0),
    installs: members.reduce((sum, { installs }) => sum + installs, 0),
    unrecoverable: members.filter(({ isUnrecoverable }) => isUnrecoverable).length,
    expiries: sim.expiries,
    changes: sim.membership?.changes ?? 0,
    denied: clients.denied,
    lockAcquisitions: sim.lockAcquisitions,
    fencedWrites: [...sim.resources.values()].reduce((sum, { fencedWrites }) => sum + fencedWrites, 0),
  };
}
