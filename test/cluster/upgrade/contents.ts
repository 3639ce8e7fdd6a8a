/** Reads everything that a member stores through the JSON API, which all releases have, as lines of text. */
import { type HttpTarget, sendAsRoot } from '../../../cluster/launcher/http.ts';
import { memberServerName } from '../../../src/credentials/cluster-file.ts';
import { Probe } from '../../support/rpc-probe.ts';

/** The data formats that introduced each feature. They are history, so they do not come from the product. */
export const firstFormats = { membership: 2, users: 3, extras: 4, bump: 6, removedNames: 7, skip: 8, wait: 9 } as const;
export const passwords = { root: 'root password', reader: 'reader password' } as const;

export interface Contents {
  readonly clusterId: string;
  readonly members: readonly string[];
  readonly revision: number;
  readonly keys: readonly string[];
  /** Each lease with its granted TTL and keys. */
  readonly leases: readonly string[];
  /** 0 without a compaction. */
  readonly compactedAt: number;
  readonly keysAtCompaction: readonly string[];
  /** Every event after the compaction, with the cause of a deletion if the format has it. */
  readonly events: readonly string[];
  /** Each user with its roles, and each role with its permissions. */
  readonly auth: readonly string[];
  readonly extras?: { readonly isFrozen: boolean; readonly leases: readonly string[] };
}

interface KeyValue {
  readonly key: string;
  readonly value?: string;
  readonly create_revision?: string;
  readonly mod_revision: string;
  readonly version?: string;
  readonly lease?: string;
}

interface WatchResponse {
  readonly compact_revision?: string;
  readonly events?: readonly { readonly type?: string; readonly kv: KeyValue }[];
  readonly causes?: readonly string[];
  readonly ended_leases?: readonly string[];
}

const allKeys = { key: btoa('\0'), range_end: btoa('\0') };

/** Throws the member's error if the call fails. */
export async function post<T>(target: HttpTarget, path: string, body: object = {}): Promise<T> {
  const response = await sendAsRoot(target, path, { timeoutMs: 60_000, body });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path}: ${text}`);
  return JSON.parse(text) as T;
}

/**
 * Reads only what data of this format can have. The store must have an event after its last compaction.
 * `lastWrite` is the revision of the last one, if a leader has skipped revisions since.
 */
export async function readContents(target: HttpTarget, format: number, lastWrite?: number): Promise<Contents> {
  const { header, members } = await listMembers(target);
  // With a cluster file, a member moves to the address in the file.
  const hasFixedUrls = format < firstFormats.removedNames;
  const current = await readCurrent(target, format);
  return {
    clusterId: header.cluster_id,
    members: members.map(({ ID, name, peerURLs }) => [name, ID, ...(hasFixedUrls ? peerURLs : [])].join(' ')),
    ...current,
    ...(await readHistory(target, format, lastWrite ?? current.revision)),
    ...(format >= firstFormats.extras ? { extras: await readExtras(target) } : {}),
  };
}

export function listMembers(target: HttpTarget) {
  type Response = { header: { cluster_id: string }; members: { ID: string; name: string; peerURLs: string[] }[] };
  return post<Response>(target, 'v3/cluster/member/list');
}

/** The part of the contents that a restore keeps. */
export async function readCurrent(target: HttpTarget, format: number) {
  const auth = format >= firstFormats.users ? await readAuth(target) : [];
  return { ...(await readKeys(target, 0)), leases: await readLeases(target), auth };
}

async function readKeys(target: HttpTarget, revision: number) {
  type Response = { header: { revision: string }; kvs?: KeyValue[] };
  const { header, kvs = [] } = await post<Response>(target, 'v3/kv/range', { ...allKeys, revision });
  return { revision: Number(header.revision), keys: kvs.map(formatKeyValue) };
}

function formatKeyValue({ key, value = '', create_revision, mod_revision, version, lease = '0' }: KeyValue): string {
  const numbers = `created ${create_revision}, modified ${mod_revision}, version ${version}, lease ${lease}`;
  return `${atob(key)} = ${atob(value)} (${numbers})`;
}

async function readLeases(target: HttpTarget): Promise<string[]> {
  const { leases = [] } = await post<{ leases?: { ID: string }[] }>(target, 'v3/lease/leases');
  const lines: string[] = [];
  for (const { ID } of leases) {
    type Response = { grantedTTL: string; keys?: string[] };
    const { grantedTTL, keys = [] } = await post<Response>(target, 'v3/lease/timetolive', { ID, keys: true });
    lines.push(`${ID} for ${grantedTTL} s: [${keys.map(atob).sort().join(', ')}]`);
  }
  return lines.sort();
}

async function readAuth(target: HttpTarget): Promise<string[]> {
  const { enabled } = await post<{ enabled?: boolean }>(target, 'v3/auth/status');
  const lines = [`enabled: ${enabled}`];
  for (const name of (await post<{ users: string[] }>(target, 'v3/auth/user/list')).users) {
    const { roles = [] } = await post<{ roles?: string[] }>(target, 'v3/auth/user/get', { name });
    lines.push(`user ${name}: [${roles.join(', ')}]`);
  }
  for (const role of (await post<{ roles: string[] }>(target, 'v3/auth/role/list')).roles) {
    type Response = { perm?: { permType?: string; key?: string; range_end?: string }[] };
    const { perm = [] } = await post<Response>(target, 'v3/auth/role/get', { role });
    const ranges = perm.map(({ permType = 'READ', key = '', range_end = '' }) => {
      return `${permType} ${atob(key)} to ${atob(range_end)}`;
    });
    lines.push(`role ${role}: [${ranges.join(', ')}]`);
  }
  return lines;
}

async function readExtras(target: HttpTarget) {
  const { members } = await post<{ members: { report: { frozen_left_ms?: string } }[] }>(target, 'v1/cluster/look');
  type Response = { leases: { id: string; granted_ms: string; with_its_keys?: boolean }[] };
  const leases = (await post<Response>(target, 'v1/lease/list')).leases.map(({ id, granted_ms, with_its_keys }) => {
    return `${id} for ${granted_ms} ms${with_its_keys === true ? ', ends with its keys' : ''}`;
  });
  return { isFrozen: Number(members[0]?.report.frozen_left_ms ?? 0) > 0, leases };
}

async function readHistory(target: HttpTarget, format: number, revision: number) {
  let compactedAt = 0;
  for await (const { compact_revision = '0', events } of watch(target, format, 1)) {
    compactedAt = Number(compact_revision);
    if (compactedAt > 0 || events !== undefined) break;
  }
  const lines: string[] = [];
  for await (const { events = [], causes = [], ended_leases = [] } of watch(target, format, compactedAt + 1)) {
    for (const [i, { type, kv }] of events.entries()) {
      const cause = causes[i] === undefined ? '' : `, ${causes[i]}, lease ${ended_leases[i]}`;
      lines.push(type === 'DELETE' ? `${atob(kv.key)} deleted (${kv.mod_revision}${cause})` : formatKeyValue(kv));
    }
    if (Number(events.at(-1)?.kv.mod_revision) >= revision) break;
  }
  return { compactedAt, keysAtCompaction: (await readKeys(target, Math.max(compactedAt, 1))).keys, events: lines };
}

async function* watch(target: HttpTarget, format: number, from: number): AsyncGenerator<WatchResponse> {
  const { endpoint, tls, rootPassword: password } = target;
  const login = { name: 'root', password };
  const { token } =
    password === undefined ? {} : await post<{ token?: string }>({ endpoint, tls }, 'v3/auth/authenticate', login);
  const service = format >= firstFormats.extras ? 'leasehold.v1' : 'etcdserverpb';
  const secure = tls === undefined ? {} : { tls: { ...tls, servername: memberServerName } };
  const probe = new Probe(`/${service}.Watch/Watch`, { transport: 'JSON', endpoint, token, ...secure });
  try {
    probe.send({ create_request: { ...allKeys, start_revision: from } });
    for (;;) {
      const { outcome, message } = await probe.next();
      if (message === undefined) throw new Error(`the watch ended: ${outcome}`);
      yield message;
    }
  } finally {
    probe.close();
  }
}
