/** A node's only interface: each of these values is one event. They queue; a turn handles them in order. */
import type { SnapshotHead } from '../raft/message.ts';
import type { Caller } from '../state/auth/caller.ts';
import type { Command, LeaseId } from '../state/command.ts';
import type { Index, MemberId } from '../store/entry.ts';
import type { RecordsAsRead } from '../store/image.ts';
import type { Answer, BarrierAnswer, ClientLeaseReply } from './answer.ts';
import type { LeaseQueryBatch } from './lease-query.ts';
import type { PeerMessage } from './peer-message.ts';

export type Input =
  /** One lessor tick of host time has passed; if several have, the others are skipped. */
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly message: PeerMessage }
  /** The connection from `member` broke: a hint, pre-vote still decides. */
  | { readonly type: 'linkLost'; readonly member: MemberId }
  /** A client's command, replicated; `reply` is called once, in a later step. */
  | {
      readonly type: 'propose';
      readonly command: Command;
      readonly caller?: Caller | undefined;
      readonly timeoutMs: number;
      readonly reply: (answer: Answer) => void;
    }
  /** Linearizable read barrier: `reply` is called once this member has applied everything committed at the time of the request. */
  | { readonly type: 'barrier'; readonly timeoutMs: number; readonly reply: (answer: BarrierAnswer) => void }
  /** Calls `reply` when this member's memory and image hold no versions made obsolete by a compaction at `revision`. */
  | {
      readonly type: 'swept';
      readonly revision: number;
      readonly timeoutMs: number;
      readonly reply: (answer: BarrierAnswer) => void;
    }
  | {
      readonly type: 'question';
      readonly kind: 'keepAlive' | 'timeToLive';
      readonly id: LeaseId;
      readonly timeoutMs: number;
      readonly reply: (answer: ClientLeaseReply) => void;
    }
  | LeaseQueryBatch
  | { readonly type: 'persisted' }
  | { readonly type: 'imageWritten'; readonly appliedIndex: Index }
  | {
      readonly type: 'snapshotSent';
      readonly to: MemberId;
      readonly index: Index;
      readonly ok: boolean;
      /** It failed because our image does not verify. */
      readonly damaged?: boolean;
    }
  /** A complete image from `head.from` is staged and verified. */
  | {
      readonly type: 'snapshotStaged';
      readonly head: SnapshotHead;
      readonly records: RecordsAsRead;
      /** Memory cannot hold both the current state and the new one. */
      readonly crowded?: boolean;
    }
  /** Its records go on after a gap. */
  | { readonly type: 'snapshotRead' }
  | { readonly type: 'snapshotInstalled' }
  /** Write the image soon; `reply` is called once the image on disk reflects everything applied so far. */
  | { readonly type: 'flushImage'; readonly reply: () => void }
  | SpaceMeasured
  /** Hand leadership to `target` (NO_MEMBER: the most up-to-date follower). */
  | { readonly type: 'transfer'; readonly target: MemberId; readonly reply: (ok: boolean) => void }
  /** The process is shutting down: refuse new requests, answer waiting ones. */
  | { readonly type: 'stop' };

/** Free disk space and memory, measured by the host from time to time. */
export interface SpaceMeasured {
  readonly type: 'diskSpace';
  readonly freeBytes: number;
  readonly reserveBytes: number;
  /** There is no memory left for growth. */
  readonly memoryLow?: boolean;
}
