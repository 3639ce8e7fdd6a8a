/** Implements network faults. Cuts and clogs are reference-counted, so overlapping faults end independently. */

import type { FaultContext, FaultHandlers } from './injector.ts';
import type { FaultKind } from './kinds.ts';

type NetworkFault = Extract<
  FaultKind,
  | 'isolate'
  | 'peersCut'
  | 'deaf'
  | 'mute'
  | 'cutLink'
  | 'cutPair'
  | 'halves'
  | 'bridge'
  | 'ring'
  | 'clientsCut'
  | 'clientCut'
  | 'lossy'
  | 'lossyLink'
  | 'slow'
  | 'slowLink'
  | 'clog'
  | 'swizzle'
  | 'reset'
  | 'lateData'
  | 'halfOpen'
  | 'streamCut'
>;

export const networkFaults: FaultHandlers<NetworkFault> = {
  isolate: (ctx) => cutLinks(ctx, (from, to) => from === ctx.member.index || to === ctx.member.index),
  peersCut: (ctx) =>
    cutLinks(ctx, (from, to) => isPeerLink(ctx, from, to) && (from === ctx.member.index || to === ctx.member.index)),
  deaf: (ctx) => cutLinks(ctx, (from, to) => isPeerLink(ctx, from, to) && to === ctx.member.index),
  mute: (ctx) => cutLinks(ctx, (from, to) => isPeerLink(ctx, from, to) && from === ctx.member.index),
  cutLink: (ctx) => cutLinks(ctx, (from, to) => from === ctx.member.index && to === ctx.other.index),
  cutPair: (ctx) => cutLinks(ctx, (from, to) => isPair(ctx, from, to)),
  halves: (ctx) => cutLinks(ctx, (from, to) => isPeerLink(ctx, from, to) && sideOf(ctx, from) !== sideOf(ctx, to)),
  bridge: (ctx) =>
    cutLinks(ctx, (from, to) => {
      if (!isPeerLink(ctx, from, to) || from === ctx.member.index || to === ctx.member.index) return false;
      return sideOf(ctx, from) !== sideOf(ctx, to);
    }),
  ring: (ctx) =>
    cutLinks(ctx, (from, to) => {
      const { members } = ctx.sim.network;
      const distance = Math.abs(from - to);
      return isPeerLink(ctx, from, to) && distance !== 1 && distance !== members - 1;
    }),
  clientsCut: (ctx) =>
    cutLinks(ctx, (from, to) => !isPeerLink(ctx, from, to) && (from === ctx.member.index || to === ctx.member.index)),
  clientCut: (ctx) => {
    const { members, endpointCount } = ctx.sim.network;
    const client = members + (ctx.param('client', 0) % Math.max(1, endpointCount - members));
    cutLinks(ctx, (from, to) => from === client || to === client);
  },
  lossy: (ctx) => {
    const { network } = ctx.sim;
    network.quality = quality(ctx);
    ctx.markInjected();
    ctx.finally(() => {
      network.quality = undefined;
    });
  },
  lossyLink: (ctx) => degradeLink(ctx),
  slow: (ctx) => {
    const { network } = ctx.sim;
    network.quality = quality(ctx);
    ctx.markInjected();
    ctx.finally(() => {
      network.quality = undefined;
    });
  },
  slowLink: (ctx) => degradeLink(ctx),
  clog: (ctx) => {
    clogMember(ctx, ctx.member.index);
    ctx.markInjected();
    ctx.finally(() => unclogMember(ctx, ctx.member.index));
  },
  swizzle: (ctx) => {
    const { members } = ctx.sim.network;
    const order = permutation(members, ctx.param('order', 0));
    const unclogOrder = permutation(members, ctx.param('order', 0) * 7 + 3);
    const stepMs = ctx.fault.forMs / (2 * members);
    ctx.markInjected();
    for (const [i, index] of order.entries()) ctx.later(i * stepMs, () => clogMember(ctx, index));
    for (const [i, index] of unclogOrder.entries()) ctx.later((members + i) * stepMs, () => unclogMember(ctx, index));
  },
  reset: (ctx) => breakConnections(ctx, 0),
  lateData: (ctx) => breakConnections(ctx, ctx.param('delayMs', 500)),
  halfOpen: (ctx) => {
    const { network } = ctx.sim;
    ctx.markInjected();
    network.cut(ctx.other.index, ctx.member.index);
    ctx.member.enqueue({ type: 'linkLost', member: ctx.other.id });
    ctx.finally(() => network.uncut(ctx.other.index, ctx.member.index));
  },
  streamCut: (ctx) => {
    // Streams are short, so keep cutting new ones while the fault lasts.
    const cut = (): void => {
      for (const stream of ctx.sim.streams) {
        if (stream.cut || (stream.from !== ctx.member.index && stream.to !== ctx.member.index)) continue;
        stream.cut = true;
        ctx.markInjected();
      }
    };
    for (let at = 0; at < ctx.fault.forMs; at += 25) ctx.later(at, cut);
  },
};

function cutLinks(ctx: FaultContext, isCut: (from: number, to: number) => boolean): void {
  const { network } = ctx.sim;
  const cut: (readonly [number, number])[] = [];
  for (let from = 0; from < network.endpointCount; from++) {
    for (let to = 0; to < network.endpointCount; to++) if (from !== to && isCut(from, to)) cut.push([from, to]);
  }
  for (const [from, to] of cut) network.cut(from, to);
  ctx.markInjected();
  ctx.finally(() => {
    for (const [from, to] of cut) network.uncut(from, to);
  });
}

function isPeerLink(ctx: FaultContext, from: number, to: number): boolean {
  const { members } = ctx.sim.network;
  return from < members && to < members;
}

function isPair(ctx: FaultContext, from: number, to: number): boolean {
  const [a, b] = [ctx.member.index, ctx.other.index];
  return (from === a && to === b) || (from === b && to === a);
}

function sideOf(ctx: FaultContext, index: number): number {
  return (ctx.param('mask', 1) >> index) & 1;
}

function quality(ctx: FaultContext): { loss: number; duplicate: number; delayMsMax: number } {
  const { noise } = ctx.sim.plan;
  return {
    loss: ctx.param('loss', noise.loss * 100) / 100,
    duplicate: ctx.param('duplicate', noise.duplicate * 100) / 100,
    delayMsMax: ctx.param('delayMs', noise.delayMsMax),
  };
}

function degradeLink(ctx: FaultContext): void {
  const link = ctx.sim.network.link(ctx.member.index, ctx.other.index);
  link.quality = quality(ctx);
  ctx.markInjected();
  ctx.finally(() => {
    link.quality = undefined;
  });
}

function clogMember(ctx: FaultContext, index: number): void {
  const { network } = ctx.sim;
  for (let endpoint = 0; endpoint < network.endpointCount; endpoint++) {
    if (endpoint === index) continue;
    network.clog(index, endpoint);
    network.clog(endpoint, index);
  }
}

function unclogMember(ctx: FaultContext, index: number): void {
  const { network } = ctx.sim;
  for (let endpoint = 0; endpoint < network.endpointCount; endpoint++) {
    if (endpoint === index) continue;
    network.unclog(index, endpoint);
    network.unclog(endpoint, index);
  }
}

function breakConnections(ctx: FaultContext, lateMs: number): void {
  const { network, timeline } = ctx.sim;
  const [a, b] = [ctx.member, ctx.other];
  if (a === b) return;
  ctx.markInjected();
  for (const [from, to] of [
    [a, b],
    [b, a],
  ] as const) {
    network.breakConnection(from.index, to.index, lateMs);
    timeline.after(ctx.prng.unit() * 5, () => to.enqueue({ type: 'linkLost', member: from.id }));
  }
}

/** Returns permutation number `order` of 0 to `count - 1`. */
function permutation(count: number, order: number): number[] {
  const unused = Array.from({ length: count }, (_, i) => i);
  const result: number[] = [];
  let rest = order;
  while (unused.length > 0) {
    const [next] = unused.splice(rest % unused.length, 1);
    result.push(next as number);
    rest = Math.floor(rest / (unused.length + 1));
  }
  return result;
}
