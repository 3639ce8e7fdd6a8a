/** Asks members what `leasectl why` asks them, through the JSON API. A member that the browser does not reach is named as such. */
import type { Witness } from '../why/account.ts';
import type { Explained } from '../why/explained.ts';
import { HoldingReader, type Holdings, type KeyEvent } from '../why/holdings.ts';
import { inquire } from '../why/inquiry.ts';
import type { Row } from '../why/story.ts';
import { answering } from './answering.ts';
import type { Cause } from './events.ts';
import { ask, follow, type Look, type MemberLook, Refusal } from './member.ts';
import { nameOf } from './text.ts';

/** Figures, bytes and enums are texts in JSON; what is 0 or empty is left out. */
type Texts<Name extends string> = Readonly<Partial<Record<Name, string>>>;
type JsonKey = Texts<'key' | 'lease' | 'create_revision' | 'mod_revision'>;

interface JsonExplained extends Texts<'remembers_ms'> {
  readonly header: Texts<'member_id'>;
  readonly life?: Texts<'granted_ms' | 'left_ms' | 'key_count' | 'key'>;
  readonly end?: Texts<'cause' | 'ago_ms' | 'granted_ms' | 'late_ms' | 'revision' | 'key_count' | 'key' | 'revoked_by'>;
  readonly renewals?: Texts<'last_ago_ms' | 'address' | 'user' | 'client' | 'back_ago_ms'> & {
    readonly only_granted?: boolean;
  };
  readonly incidents?: readonly Texts<'kind' | 'ago_ms' | 'member' | 'lasted_ms'>[];
}

interface JsonWatched extends Texts<'compact_revision' | 'cancel_reason'> {
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly events?: readonly { readonly type?: string; readonly kv: JsonKey }[];
  readonly causes?: readonly string[];
}

/** In the order of their numbers in `lease.proto`. */
const ends = ['UNKNOWN', 'EXPIRED', 'REVOKED', 'EMPTIED'];
const clients = ['UNKNOWN', 'THERE', 'CLOSED', 'STOPPED', 'CUT', 'SILENT'];
const kinds = ['LEADER', 'STALLED', 'INSTALLED', 'FROZEN', 'THAWED'];
/** Of deletions and of ends of leases. */
const causes: Readonly<Record<string, Cause>> = {
  EXPIRED: 'expired',
  REVOKED: 'revoked',
  DELETED: 'deleted',
  EMPTIED: 'deleted',
};
/** Of an expired lease a member tells only once it has heard of the client, which the page's loop does not wait for. */
const causeMsMax = 500;

const figure = (text = '0'): bigint => BigInt(text);
const bytesOf = (base64 = ''): Uint8Array => Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0));
const base64Of = (text: string): string => btoa(String.fromCharCode(...new TextEncoder().encode(text)));

/** The lines about a lease, key or lock. */
export async function why(name: string, { header, members }: Look): Promise<readonly Row[]> {
  const witnessesOf = (lease: bigint) =>
    Promise.all(members.map((member) => witnessOf(member, member.id === header.member_id, lease)));
  return (await inquire(name, { witnessesOf, pastOf })).rows;
}

/** How a lease ended, if the member says so at once. */
export async function causeOf(id: string): Promise<Cause | undefined> {
  const told = await ask<JsonExplained>('/v1/lease/explain', { id }, { waitMsMax: causeMsMax }).catch(() => undefined);
  return causes[told?.end?.cause ?? ''];
}

async function witnessOf(member: MemberLook, isAnswering: boolean, lease: bigint): Promise<Witness> {
  const who = { id: BigInt(member.id), name: nameOf(member) };
  const unreached = {
    ...who,
    silence: member.report === undefined ? 'does not answer' : 'is not reached by this browser',
  };
  const url = member.client_urls?.find((each) => /^https?:/.test(each));
  const origin = isAnswering ? answering() : url && new URL(url).origin;
  if (origin === undefined) return unreached;
  try {
    const told = await ask<JsonExplained>('/v1/lease/explain', { id: String(BigInt.asIntN(64, lease)) }, { origin });
    // From here its address may be another member's.
    return told.header.member_id === member.id ? { ...who, told: explainedOf(told), toldAtMs: Date.now() } : unreached;
  } catch (error) {
    if (!(error instanceof Refusal) || error.asksWho || error.status === 403) throw error;
    return error.status === 404 ? { ...who, silence: 'is of a release that cannot tell' } : unreached;
  }
}

function explainedOf({ remembers_ms, life, end, renewals, incidents = [] }: JsonExplained): Explained {
  return {
    remembersMs: figure(remembers_ms),
    life: life && {
      grantedMs: figure(life.granted_ms),
      leftMs: figure(life.left_ms),
      keyCount: figure(life.key_count),
      key: bytesOf(life.key),
    },
    end: end && {
      cause: ends.indexOf(end.cause ?? 'UNKNOWN'),
      agoMs: figure(end.ago_ms),
      grantedMs: figure(end.granted_ms),
      lateMs: figure(end.late_ms),
      revision: figure(end.revision),
      keyCount: figure(end.key_count),
      key: bytesOf(end.key),
      revokedBy: end.revoked_by ?? '',
    },
    renewals: renewals && {
      lastAgoMs: figure(renewals.last_ago_ms),
      address: renewals.address ?? '',
      user: renewals.user ?? '',
      client: clients.indexOf(renewals.client ?? 'UNKNOWN'),
      backAgoMs: figure(renewals.back_ago_ms),
      onlyGranted: renewals.only_granted === true,
    },
    incidents: incidents.map(({ kind = 'LEADER', ago_ms, member, lasted_ms }) => ({
      kind: kinds.indexOf(kind),
      agoMs: figure(ago_ms),
      member: figure(member),
      lastedMs: figure(lasted_ms),
    })),
  };
}

async function pastOf(name: string, pastMax: number): Promise<Holdings> {
  // From the key itself to the end of its queue: `0` follows `/`.
  const range = { key: base64Of(name), range_end: base64Of(`${name}0`) };
  const reader = new HoldingReader(name, pastMax);
  for (let compacted = 0n; ; ) {
    compacted = await replay({ ...range, start_revision: String(compacted + 1n) }, reader);
    if (compacted === 0n) return reader.holdings;
    // What is older is gone, but not the keys that were there at that time.
    const request = { ...range, revision: String(compacted), sort_target: 'CREATE', sort_order: 'ASCEND' };
    const { kvs = [] } = await ask<{ readonly kvs?: readonly JsonKey[] }>('/v3/kv/range', request);
    for (const kv of kvs) reader.take({ type: 0, kv: keyOf(kv) }, 0n);
  }
}

/** Reads history up to the present and returns 0, or returns the revision of a compaction that is in the way. */
async function replay(create_request: object, reader: HoldingReader): Promise<bigint> {
  for await (const answer of follow<JsonWatched>('/v1/watch', [{ create_request }, { progress_request: {} }])) {
    if (answer.compact_revision !== undefined) return figure(answer.compact_revision);
    if (answer.canceled === true) throw new Error(answer.cancel_reason);
    if (answer.created === true) continue;
    // A member says how far it is once no event is under way.
    if (answer.events === undefined) return 0n;
    for (const [at, { type, kv }] of answer.events.entries())
      reader.take({ type: Number(type === 'DELETE'), kv: keyOf(kv), cause: causes[answer.causes?.[at] ?? ''] });
  }
  throw new Error('the member broke off; ask again');
}

function keyOf({ key, lease, create_revision, mod_revision }: JsonKey): KeyEvent['kv'] {
  return {
    key: bytesOf(key),
    lease: figure(lease),
    createRevision: figure(create_revision),
    modRevision: figure(mod_revision),
  };
}
