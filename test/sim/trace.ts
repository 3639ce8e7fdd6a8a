/**
 * Produces a readable trace of a run. Each line has the simulation time in milliseconds, the member if any, and one
 * event:
 *
 *     starts, boot 3, applied 120               third start; its backend is at index 120
 *     crashes / is unrecoverable: …             loses unsynced data / cannot start again
 *     gets append 40+2 commit 41 term 7 from n2 2 entries after index 40; n2 has committed 41
 *     gets accept 42 / gets reject 40           the sender has everything up to 42 / lacks entry 40
 *     gets vote 42/6 term 8                     a campaign in term 8; the log ends at 42 of term 6
 *     applies 42/7 grant,put                    index 42 of term 7, and its commands
 *     installed the snapshot at 300             the backend and log were replaced
 *     FAULT peersCut for 4200 ms {…}            until "over: peersCut"; see test/sim/faults/kinds.ts
 *     c2 calls n1: #17 keepAlive 7              client 2, its call 17, lease 7
 *     c2 #17 ends: ok …                         or refused, notDone, unknown
 *     c1 watch #3 up to 88: 2 events            everything up to revision 88 was seen
 *     c4 holds q6 with token 630, found at 661  the lock's key was created at revision 630
 *     HEAL n1,n3                                the faults of these members end
 */

import type { FaultPlan } from './fault-plan/fault-plan.ts';
import { runFaultPlan } from './run.ts';

/** Older lines are dropped, because the relevant ones are near the failure. */
const linesMax = 20_000;

/** Runs the fault plan and returns its trace, up to the failure if there is one. */
export function traceFaultPlan(plan: FaultPlan): readonly string[] {
  const lines: string[] = [];
  const add = (line: string): void => {
    lines.push(line);
    if (lines.length > 2 * linesMax) lines.splice(0, linesMax);
  };
  try {
    const trace = (atMs: number, member: number, text: string): void => add(traceLine(atMs, member, text));
    const report = runFaultPlan(plan, { trace });
    add(traceLine(report.simulatedMs, -1, 'END every check passed'));
  } catch (error) {
    add(`FAILED ${error instanceof Error ? error.message : String(error)}`);
  }
  return lines.slice(-linesMax);
}

function traceLine(atMs: number, member: number, text: string): string {
  return `${atMs.toFixed(3).padStart(11)}  ${(member < 0 ? '' : `n${member + 1}`).padEnd(3)} ${text}`;
}
