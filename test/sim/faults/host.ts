/** Implements host and process faults: clock changes, pauses, crashes at chosen events, and leadership transfers. */

import type { ResumeOrder } from '../cluster/pause.ts';
import type { FaultContext, FaultHandlers } from './injector.ts';
import type { FaultKind } from './kinds.ts';

type HostFault = Extract<
  FaultKind,
  | 'suspend'
  | 'stall'
  | 'stutter'
  | 'wallJump'
  | 'rateStep'
  | 'crash'
  | 'crashBeforeTurn'
  | 'crashInTurn'
  | 'crashAfterTurn'
  | 'crashInWrite'
  | 'crashAfterSync'
  | 'crashInImage'
  | 'crashInInstall'
  | 'crashAtRollover'
  | 'crashTwice'
  | 'rolling'
  | 'powerLoss'
  | 'stop'
  | 'transfer'
>;

/** How long a fault waits for its triggering event. Snapshot installs are rare, so they get longer. */
const waitMsMax = 15_000;
const installWaitMsMax = 60_000;

export const hostFaults: FaultHandlers<HostFault> = {
  suspend: (ctx) => pause(ctx, true),
  stall: (ctx) => pause(ctx, false),
  stutter: (ctx) => {
    if (!ctx.member.up) return;
    ctx.markInjected();
    const times = ctx.param('times', 10);
    const onMs = ctx.param('onMs', 120);
    const everyMs = Math.max(onMs * 1.5, ctx.fault.forMs / times);
    for (let i = 0; i < times; i++) ctx.later(i * everyMs, () => ctx.member.pause(onMs, false, (i % 3) as ResumeOrder));
  },
  wallJump: (ctx) => {
    ctx.member.clock.jumpWall(ctx.param('byMs', 3_600_000));
    ctx.markInjected();
  },
  rateStep: (ctx) => {
    ctx.member.clock.setRate(ctx.sim.nowMs, ctx.param('off', 100) / 100);
    ctx.markInjected();
  },
  crash: (ctx) => {
    if (!ctx.member.up) return;
    ctx.markInjected();
    ctx.member.restart(ctx.fault.forMs);
  },
  crashBeforeTurn: (ctx) => crashAt(ctx),
  crashInTurn: (ctx) => crashAt(ctx),
  crashAfterTurn: (ctx) => crashAt(ctx),
  crashInWrite: (ctx) => crashAt(ctx),
  crashAfterSync: (ctx) => crashAt(ctx),
  crashInImage: (ctx) => crashAt(ctx),
  crashInInstall: (ctx) => crashAt(ctx),
  crashAtRollover: (ctx) => crashAt(ctx),
  crashTwice: (ctx) => {
    if (!ctx.member.up) return;
    ctx.markInjected();
    ctx.member.restart(ctx.fault.forMs);
    ctx.later(ctx.fault.forMs + ctx.param('againMs', 50), () => ctx.member.restart(ctx.fault.forMs));
  },
  rolling: (ctx) => {
    ctx.markInjected();
    const stepMs = ctx.fault.forMs + ctx.param('gapMs', 1_000);
    for (const member of ctx.sim.members) ctx.later(member.index * stepMs, () => member.restart(ctx.fault.forMs));
  },
  powerLoss: (ctx) => {
    ctx.markInjected();
    for (const member of ctx.sim.members) member.restart(ctx.fault.forMs * (0.5 + ctx.prng.unit()));
  },
  stop: (ctx) => {
    if (!ctx.member.up) return;
    ctx.markInjected();
    const { boot } = ctx.member;
    ctx.member.enqueue({ type: 'stop' });
    // Restart immediately if the cluster was healed in the meantime.
    ctx.member.later(boot, 20, () => ctx.member.restart(ctx.sim.healed ? 0 : ctx.fault.forMs));
  },
  transfer: (ctx) => {
    if (!ctx.member.up) return;
    const to = ctx.param('to', -1);
    ctx.markInjected();
    ctx.member.enqueue({
      type: 'transfer',
      target: to < 0 ? 0n : BigInt((to % ctx.sim.members.length) + 1),
      reply: () => undefined,
    });
  },
};

function pause(ctx: FaultContext, frozen: boolean): void {
  if (!ctx.member.up) return;
  ctx.markInjected();
  ctx.member.pause(ctx.fault.forMs, frozen, (ctx.param('order', 1) % 3) as ResumeOrder);
}

/** Crashes the member at the `n`-th matching event, and restarts it later. */
function crashAt(ctx: FaultContext): void {
  const withinMs = ctx.fault.kind === 'crashInInstall' ? installWaitMsMax : waitMsMax;
  ctx.member.armFailpoint(ctx.fault.kind, ctx.param('n', 1), withinMs, () => {
    ctx.markInjected();
    ctx.member.restart(ctx.fault.forMs);
  });
}
