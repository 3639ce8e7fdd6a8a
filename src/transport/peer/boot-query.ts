/**
 * Before a member starts with an empty data directory, it sends each peer a *boot query*: what is the highest boot of
 * mine that you have seen? A member that has run before and lost its hard state must never return under its old id, or
 * it could vote twice in one term.
 * Invariants: R13 (no participation after data loss), S6 (wrong data directories are rejected).
 *
 * On the wire a boot query is called `ask`.
 */
import type { MemberId } from '../../core/raft/entry.ts';
import { sleep } from './abort.ts';
import { dial, type PeerContext } from './dial.ts';
import type { PeerEndpoints } from './endpoints.ts';
import type { Rejection } from './handshake/rejection.ts';
import { hex, replaceMemberAdvice } from './handshake/validate.ts';
import { backoffMs } from './timings.ts';
import { ByteReader } from './wire/byte-reader.ts';
import type { ByteWriter } from './wire/byte-writer.ts';

export interface BootQueryResponse {
  /** The highest boot of the asking member that the peer has seen; 0 if none. */
  readonly knownBoot: number;
}

export type BootQueryResult =
  | ({ readonly type: 'response' } & BootQueryResponse)
  | { readonly type: 'rejected'; readonly rejection: Rejection }
  | { readonly type: 'unreachable'; readonly reason: string };

/** Whether the member may start. `text` is one line for the operator. */
export type StartDecision =
  | { readonly type: 'proceed'; readonly text: string }
  /** `flag` is the flag that the operator should check. */
  | { readonly type: 'refuse'; readonly flag: 'data-dir' | 'initial-cluster'; readonly text: string }
  /** `misconfigured` means that waiting alone will not help. */
  | { readonly type: 'wait'; readonly text: string; readonly misconfigured: boolean };

/**
 * Decides from the latest responses. A member that any peer has seen must not start. Otherwise it may start once
 * every peer has responded. A majority is not enough, because it may have lost its disks while the others are down.
 */
export function decideStart(
  self: MemberId,
  peers: readonly MemberId[],
  results: ReadonlyMap<MemberId, BootQueryResult>,
): StartDecision {
  const missing: string[] = [];
  const configErrors = new Set<string>();
  for (const peer of peers) {
    const result = results.get(peer);
    if (result?.type === 'response') {
      if (result.knownBoot > 0) {
        const known = `member ${hex(self)} is known to member ${hex(peer)} with data (start ${result.knownBoot})`;
        const remedy = `restore its data directory, ${replaceMemberAdvice}`;
        return { type: 'refuse', flag: 'data-dir', text: `${known}, but its data directory is empty: ${remedy}` };
      }
    } else if (result?.type === 'rejected') {
      const { reason, text } = result.rejection;
      if (reason === 'unknownMember') {
        return { type: 'refuse', flag: 'initial-cluster', text: describeFlagMismatch(peer, text) };
      }
      if (reason === 'release' || reason === 'protocolVersion') {
        configErrors.add(`member ${hex(peer)}: ${text}`);
      } else if (reason === 'clusterMismatch') {
        // Keep waiting: when a cluster is replaced in place, one member at a time, this peer may be next.
        configErrors.add(describeFlagMismatch(peer, text));
      } else if (reason === 'wrongTarget') {
        configErrors.add(`${text}; after a migration, see docs/operate/migrating-from-etcd.md#if-a-conversion-fails`);
      } else if (reason === 'removed') {
        configErrors.add(`${text}; start its replacement with --initial-cluster-state=existing`);
      } else {
        missing.push(`${hex(peer)} (${text})`);
      }
    } else missing.push(`${hex(peer)} (${result?.reason ?? 'not probed'})`);
  }
  if (missing.length + configErrors.size === 0) {
    return { type: 'proceed', text: 'no member of the cluster knows this one with data' };
  }
  const pending = missing.length === 0 ? [] : [`waiting for a response from ${missing.join(', ')}`];
  const text = `the first start needs every member: ${[...configErrors, ...pending].join('; ')}`;
  return { type: 'wait', text, misconfigured: configErrors.size > 0 };
}

/** For a member without data, the likely cause is different flags. The rejection's advice assumes data, so drop it. */
function describeFlagMismatch(peer: MemberId, rejectionText: string): string {
  const [cause] = rejectionText.split(';');
  const other = `member ${hex(peer)} was started with another --initial-cluster or --initial-cluster-token (${cause})`;
  return `${other}; use identical values on all members; if that one was restored or migrated, do the same for this one`;
}

async function queryPeer(context: PeerContext, peer: PeerEndpoints, signal: AbortSignal): Promise<BootQueryResult> {
  const result = await dial(context, peer, 'ask', signal);
  if (result.type === 'rejected') return result;
  if (result.type === 'failed') return { type: 'unreachable', reason: result.reason };
  const frame = await result.channel.read();
  result.channel.destroy('query finished');
  const response = frame?.type === 'askAnswer' ? readBootQueryResponse(frame.body) : undefined;
  if (response === undefined) return { type: 'unreachable', reason: 'malformed response' };
  return { type: 'response', ...response };
}

/** Queries until decided. Returns undefined if `signal` aborts first. `onWaiting` gets each new reason for waiting. */
export async function queryUntilDecided(
  context: PeerContext,
  peers: readonly PeerEndpoints[],
  signal: AbortSignal,
  onWaiting: (text: string, misconfigured: boolean) => void,
): Promise<StartDecision | undefined> {
  const members = peers.map((peer) => peer.member);
  let lastText = '';
  for (let attempt = 0; !signal.aborted; attempt++) {
    const results = await Promise.all(
      peers.map(async (peer) => [peer.member, await queryPeer(context, peer, signal)] as const),
    );
    if (signal.aborted) break;
    const decision = decideStart(context.local.self, members, new Map(results));
    if (decision.type !== 'wait') return decision;
    if (decision.text !== lastText) onWaiting(decision.text, decision.misconfigured);
    lastText = decision.text;
    await sleep(backoffMs(context.timings, attempt), signal);
  }
  return undefined;
}

export function writeBootQueryResponse(writer: ByteWriter, response: BootQueryResponse): void {
  writer.varint(response.knownBoot);
}

/** Undefined if the bytes are malformed. Ignores trailing fields. */
export function readBootQueryResponse(body: Buffer): BootQueryResponse | undefined {
  const reader = new ByteReader(body);
  const response = { knownBoot: reader.varint() };
  return reader.ok ? response : undefined;
}
