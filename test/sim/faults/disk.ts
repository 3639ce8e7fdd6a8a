/**
 * Implements disk faults. Corruption is limited so that every committed entry stays recoverable from a healthy quorum.
 * The `scorched` profile lifts this limit, except for two kinds of damage that a member cannot detect.
 */
import { flipRecordBit } from '../../storage/format/backend-faults.ts';
import type { SimMember } from '../cluster/member.ts';
import type { Simulation } from '../simulation.ts';
import { flipLastBit, flipOldBit, lastGroupEntries, loseMiddleRecords, loseSegment, misdirect } from './corruption.ts';
import type { FaultContext, FaultHandlers } from './injector.ts';
import type { FaultKind } from './kinds.ts';

type DiskFault = Extract<
  FaultKind,
  | 'slowDisk'
  | 'diskStall'
  | 'diskError'
  | 'diskFull'
  | 'walFlip'
  | 'walFlipLast'
  | 'walMisdirect'
  | 'walSegmentLost'
  | 'imageError'
  | 'imageLostSuffix'
  | 'imageLostMiddle'
  | 'imageWrong'
  | 'imageUnreadable'
  | 'imageEmpty'
  | 'imageOld'
  | 'dirOld'
  | 'dirGone'
>;

const waitMsMax = 15_000;

export const diskFaults: FaultHandlers<DiskFault> = {
  slowDisk: (ctx) => {
    ctx.member.diskSlowMs = ctx.param('upToMs', 100);
    ctx.member.diskSlowMinMs = ctx.param('atLeastMs', 0);
    ctx.markInjected();
    ctx.finally(() => {
      ctx.member.diskSlowMs = 0;
    });
  },
  diskStall: (ctx) => {
    ctx.member.diskStalledUntilMs = ctx.sim.nowMs + ctx.fault.forMs;
    ctx.markInjected();
  },
  diskError: (ctx) =>
    ctx.member.armFailpoint('diskError', ctx.param('n', 1), waitMsMax, () => {
      ctx.markInjected();
      ctx.member.disks.logFailed();
    }),
  diskFull: (ctx) => {
    if (!ctx.member.up) return;
    ctx.markInjected();
    ctx.member.enqueue({ type: 'diskSpace', freeBytes: 1, reserveBytes: 2 });
    ctx.finally(() => ctx.member.enqueue({ type: 'diskSpace', freeBytes: 2 ** 40, reserveBytes: 2 }));
  },
  walFlip: (ctx) => {
    if (ctx.param('latent', 0) === 0) corruptWhileDown(ctx, () => flipOldBit(ctx.member.disks, ctx.prng));
    else if (ctx.member.up && mayDamage(ctx) && flipOldBit(ctx.member.disks, ctx.prng)) {
      ctx.markInjected();
      ctx.member.mayBeCorrupt = true;
    }
  },
  walFlipLast: (ctx) => {
    if (!ctx.member.up || !mayDamage(ctx)) return;
    ctx.member.crash();
    // This is indistinguishable from a torn write, so it is safe only if a quorum of other members has the entries.
    if (isLastGroupReplicated(ctx) && flipLastBit(ctx.member.disks, ctx.prng)) {
      ctx.markInjected();
      // If the backend is ahead of the remaining log, the member detects the loss and refuses to start.
      ctx.member.mayBeCorrupt = true;
      ctx.member.mayLoseLastGroup = true;
    }
    restartLater(ctx);
  },
  walMisdirect: (ctx) => corruptWhileDown(ctx, () => misdirect(ctx.member.disks, ctx.prng)),
  walSegmentLost: (ctx) =>
    corruptWhileDown(ctx, () => {
      loseSegment(ctx.member.disks, ctx.prng);
      return true;
    }),
  imageError: (ctx) =>
    ctx.member.armFailpoint('imageError', ctx.param('n', 1), waitMsMax, () => {
      ctx.markInjected();
      ctx.member.disks.backendFailed();
    }),
  imageLostSuffix: (ctx) => {
    if (!ctx.member.up || !mayDamage(ctx)) return;
    const before = ctx.member.disks.backend.copy();
    const { backendGeneration } = ctx.member.disks;
    ctx.member.armFailpoint('imageLostSuffix', 1, waitMsMax, () => {
      const { boot } = ctx.member;
      ctx.member.later(boot, ctx.param('delayMs', 0), () =>
        corruptWhileDown(ctx, () => {
          ctx.member.disks.backend.restore(before);
          ctx.member.disks.backendGeneration = backendGeneration;
          return true;
        }),
      );
    });
  },
  imageLostMiddle: (ctx) => corruptWhileDown(ctx, () => loseMiddleRecords(ctx.member.disks, ctx.prng)),
  imageWrong: (ctx) => corruptWhileDown(ctx, () => flipRecordBit(ctx.member.disks.backend, ctx.prng)),
  imageUnreadable: (ctx) =>
    corruptWhileDown(ctx, () => {
      ctx.member.disks.backendUnreadable = true;
      return true;
    }),
  imageEmpty: (ctx) =>
    corruptWhileDown(ctx, () => {
      ctx.member.disks.backend.restore(new Map());
      return true;
    }),
  imageOld: (ctx) => {
    const copy = ctx.member.disks.backend.copy();
    const { backendGeneration } = ctx.member.disks;
    ctx.later(ctx.param('ageMs', 3_000), () =>
      corruptWhileDown(ctx, () => {
        ctx.member.disks.backend.restore(copy);
        ctx.member.disks.backendGeneration = backendGeneration;
        return true;
      }),
    );
  },
  dirOld: (ctx) => {
    if (!ctx.member.up || !mayDamage(ctx)) return;
    const copy = ctx.member.disks.copyDirectory();
    // A rollback within one boot is undetectable, so restart first, and require that all members have seen the new
    // boot.
    ctx.member.restart(200);
    ctx.later(ctx.param('ageMs', 3_000), () => {
      const { member } = ctx;
      if (!member.up || !mayDamage(ctx) || !isBootKnownToAll(ctx.sim, member) || !isTailReplicated(ctx)) return;
      member.crash();
      member.disks.restoreDirectory(copy);
      member.mayBeCorrupt = true;
      member.isRolledBack = true;
      ctx.markInjected();
      restartLater(ctx);
    });
  },
  dirGone: (ctx) => {
    if (!ctx.member.up || !mayDamage(ctx) || !isBootKnownToAll(ctx.sim, ctx.member) || !isTailReplicated(ctx)) return;
    ctx.member.crash();
    ctx.member.disks.isDeleted = true;
    ctx.member.mayBeCorrupt = true;
    ctx.markInjected();
    restartLater(ctx);
  },
};

/** Crashes the member, corrupts its disk, and restarts it later. */
function corruptWhileDown(ctx: FaultContext, damage: () => boolean): void {
  if (!ctx.member.up || !mayDamage(ctx)) return;
  ctx.member.crash();
  if (damage()) {
    ctx.markInjected();
    ctx.member.mayBeCorrupt = true;
  }
  restartLater(ctx);
}

function restartLater(ctx: FaultContext): void {
  ctx.sim.timeline.after(ctx.fault.forMs, () => ctx.member.start());
}

/** Whether a majority would stay undamaged. A member that needs a snapshot to recover counts as damaged. */
function mayDamage({ sim, member }: FaultContext): boolean {
  if (sim.isDamageUnlimited) return sim.members.length > 1;
  const damaged = sim.members.filter((each) => each !== member && each.damaged).length;
  return 2 * (damaged + 1) < sim.members.length;
}

/** Whether a quorum of other members durably holds the entries of this member's last group. */
function isLastGroupReplicated(ctx: FaultContext): boolean {
  return lastGroupEntries(ctx.member.disks).every(({ index, term }) => isHeldByOthers(ctx, index, term));
}

/** Whether a quorum of other members holds all uncommitted entries that this member may have acknowledged. */
function isTailReplicated(ctx: FaultContext): boolean {
  const { durable } = ctx.member;
  for (let index = ctx.sim.appliedIndex + 1; index <= durable.lastIndex; index++) {
    const term = durable.term(index);
    if (term !== undefined && !isHeldByOthers(ctx, index, term)) return false;
  }
  return true;
}

function isHeldByOthers({ sim, member }: FaultContext, index: number, term: number): boolean {
  const holders = sim.members.filter(
    (each) => each !== member && (each.durable.base.index >= index || each.durable.term(index) === term),
  );
  return 2 * holders.length > sim.members.length;
}

/** Whether all other members have seen this member's current boot. */
function isBootKnownToAll(sim: Simulation, member: SimMember): boolean {
  return sim.members.every(
    (each) => each === member || each.disks.seenTokens[member.index] === member.bootTokens[member.boot],
  );
}
