/** The requests that fill a recording. */
import type { HttpTarget } from '../../cluster/launcher/http.ts';
import { peerUrl } from '../../cluster/launcher/layout.ts';
import { retry } from '../../cluster/launcher/poll.ts';
import { freePorts } from '../../src/platform/free-ports.ts';
import { firstFormats, listMembers, passwords, post } from '../../test/cluster/upgrade/contents.ts';

/** No lease expires during a test. */
const ttlSeconds = 100 * 3_600;

/** Returns the revision. */
export async function put(target: HttpTarget, key: string, value: string, lease = 0): Promise<string> {
  const request = { key: btoa(key), value: btoa(value), lease };
  return (await post<{ header: { revision: string } }>(target, 'v3/kv/put', request)).header.revision;
}

/**
 * Writes keys under `name`, and leases from `firstLease` on. The first request has `text`. Returns a revision at which
 * a compaction removes some of their history.
 */
export async function writeKeys(target: HttpTarget, name: string, firstLease: number, text = 'one'): Promise<string> {
  const [kept, withoutKeys, revoked] = [firstLease, firstLease + 1, firstLease + 2];
  await put(target, `${name}/history`, text);
  const revision = await put(target, `${name}/history`, 'two');
  await put(target, `${name}/history`, 'three');
  for (const ID of [kept, withoutKeys, revoked]) await post(target, 'v3/lease/grant', { ID, TTL: ttlSeconds + ID });
  await put(target, `${name}/leased`, 'attached', kept);
  await put(target, `${name}/moved`, 'before', revoked);
  await put(target, `${name}/revoked`, '', revoked);
  await put(target, `${name}/deleted`, '');
  await post(target, 'v3/kv/txn', {
    compare: [{ key: btoa(`${name}/history`), target: 'VALUE', result: 'EQUAL', value: btoa('three') }],
    success: [
      { request_put: { key: btoa(`${name}/moved`), value: btoa('after'), lease: kept } },
      { request_delete_range: { key: btoa(`${name}/deleted`) } },
    ],
  });
  await post(target, 'v3/lease/revoke', { ID: revoked });
  return revision;
}

/** Uses the features that need formats 3 and 4, as far as `format` has them. */
export async function writeFeatures(target: HttpTarget, format: number, name: string, firstLease: number) {
  if (format >= firstFormats.users) {
    const perm = { permType: 'READ', key: btoa(`${name}/`), range_end: btoa(`${name}0`) };
    await post(target, 'v3/auth/role/add', { name });
    await post(target, 'v3/auth/role/grant', { name, perm });
    await post(target, 'v3/auth/user/add', { name, password: passwords.reader });
    await post(target, 'v3/auth/user/grant', { user: name, role: name });
  }
  if (format >= firstFormats.extras) {
    const success = [{ request_put: { key: btoa(`${name}/own-ttl`), lease: firstLease } }];
    await post(target, 'v1/kv/txn', { txn: { success }, leases: [{ id: firstLease, ttl_ms: ttlSeconds * 1_000 }] });
    await post(target, 'v1/lease/grant', { id: firstLease + 1, ttl_ms: ttlSeconds * 1_000 + 500 });
    await post(target, 'v1/lease/freeze', { for_ms: 3_600_000, why: name });
  }
}

export async function enableAuth(target: HttpTarget): Promise<void> {
  await post(target, 'v3/auth/role/add', { name: 'root' });
  await post(target, 'v3/auth/user/add', { name: 'root', password: passwords.root });
  await post(target, 'v3/auth/user/grant', { user: 'root', role: 'root' });
  await post(target, 'v3/auth/enable');
}

/** The learner is removed again, so that a member that opens the data dials no recorded address. */
export async function addAndRemoveLearner(target: HttpTarget): Promise<void> {
  const [peerPort = 0] = await freePorts(1);
  const request = { peerURLs: [peerUrl({ peerPort })], isLearner: true };
  const { member } = await retry(() => post<{ member: { ID: string } }>(target, 'v3/cluster/member/add', request));
  await retry(() => post(target, 'v3/cluster/member/remove', { ID: member.ID }));
}

/** Gives the only member another peer URL. It dials nobody, so nothing has to listen there. */
export async function changePeerUrl(target: HttpTarget, peerPort: number): Promise<void> {
  const { members } = await listMembers(target);
  await post(target, 'v3/cluster/member/update', { ID: members[0]?.ID, peerURLs: [peerUrl({ peerPort })] });
}

export async function removeMember(target: HttpTarget, name: string): Promise<void> {
  const { members } = await listMembers(target);
  await retry(() => post(target, 'v3/cluster/member/remove', { ID: members.find((each) => each.name === name)?.ID }));
}

/** Adds a megabyte to the WAL, but not to the backend: the value is in the branch that does not run. */
export async function padWal(target: HttpTarget): Promise<void> {
  await post(target, 'v3/kv/txn', {
    failure: [{ request_put: { key: btoa('padding'), value: Buffer.alloc(1_000_000, '.').toString('base64') } }],
  });
}
