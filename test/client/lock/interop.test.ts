/**
 * Tests queues shared with etcdctl and with the server's Lock and Election services.
 * @module-tag slow
 */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { RunningCommand } from '../../real-clients/run-etcdctl.ts';
import { checkPackages, debian } from '../../real-clients/targets.ts';
import { LockFixture } from './fixture.ts';

let fixture: LockFixture;
beforeAll(async () => {
  fixture = await LockFixture.start();
});
afterEach(() => fixture.closeClients());
afterAll(() => fixture.stop());

let lastLease = 0x5000;
async function lease(): Promise<number> {
  const id = ++lastLease;
  await fixture.call('Lease/LeaseGrant', { ID: id, TTL: 60 });
  return id;
}

describe('the Lock service', () => {
  test('and the library acquire in arrival order', async () => {
    const client = fixture.client();
    const order: string[] = [];
    const blocker = await client.lock('mixed');
    const work: Promise<void>[] = [];
    for (let position = 0; position < 6; position++) {
      const ours = async (): Promise<void> => {
        await client.lock('mixed', () => void order.push(`ours ${position}`));
      };
      const theirs = async (id: number): Promise<void> => {
        const { key } = await fixture.call('Lock/Lock', { name: 'mixed', lease: id });
        order.push(`theirs ${position}`);
        expect((await fixture.keys('mixed'))[0]?.key).toBe(key);
        await fixture.call('Lock/Unlock', { key: String(key) });
      };
      work.push(position % 2 === 0 ? theirs(await lease()) : ours());
      await fixture.waitForQueue('mixed', position + 2);
    }
    await blocker.release();
    await Promise.all(work);
    expect(order).toEqual(['theirs 0', 'ours 1', 'theirs 2', 'ours 3', 'theirs 4', 'ours 5']);
  });

  test('waits even when it uses the lease of the holder', async () => {
    const client = fixture.client();
    await using session = await client.session();
    const held = await client.lock('same', { session });
    let theirs = false;
    const id = { low: Number(session.id & 0xffffffffn) | 0, high: Number(session.id >> 32n), unsigned: false };
    const waiting = fixture.call('Lock/Lock', { name: 'same', lease: id }).then(() => {
      theirs = true;
    });
    await fixture.waitForQueue('same', 2);
    expect(await client.tryLock('same', { session })).toBeUndefined();
    expect(theirs).toBe(false);
    await held.release();
    await waiting;
    expect(await client.tryLock('same')).toBeUndefined();
  });
});

describe('etcdctl', () => {
  const skipReason = checkPackages({ 'etcd-client': debian['etcd-client'] });
  beforeEach(({ skip }) => {
    if (skipReason !== undefined) skip(skipReason);
  });
  const endpoint = (): string => fixture.target.endpoints[0] as string;

  test('lock and the library exclude each other', async () => {
    const client = fixture.client();
    const held = await client.lock('tool');
    const other = new RunningCommand(endpoint(), ['lock', 'tool']);
    await fixture.waitForQueue('tool', 2);
    const waiting = client.lock('tool');
    await fixture.waitForQueue('tool', 3);
    expect(other.out).toBe('');
    await held.release();
    await other.waitForOutput('tool/');
    expect(await client.tryLock('tool')).toBeUndefined();
    await other.interrupt();
    const next = await waiting;
    expect(next.token).toBeGreaterThan(held.token);
    await next.release();
    await fixture.waitForQueue('tool', 0);
  });

  test('elect and the library observe and succeed each other', async () => {
    const election = fixture.client().election('chair');
    const observer = fixture.client().election('chair').observe();
    expect((await observer.next()).value).toBeUndefined();
    const campaign = election.campaign('ours');
    const { value: term } = await campaign.next();
    if (term === undefined) throw new Error('no term');
    expect((await observer.next()).value).toMatchObject({ text: 'ours', token: term.token });
    const listening = new RunningCommand(endpoint(), ['elect', '--listen', 'chair']);
    await listening.waitForOutput('ours');
    const other = new RunningCommand(endpoint(), ['elect', 'chair', 'theirs']);
    await fixture.waitForQueue('chair', 2);
    await term.proclaim('still ours');
    await listening.waitForOutput('still ours');
    await term.resign();
    await other.waitForOutput('theirs');
    const again = campaign.next();
    await fixture.waitForQueue('chair', 2);
    expect((await observer.next()).value).toMatchObject({ text: 'still ours' });
    expect((await observer.next()).value).toMatchObject({ text: 'theirs' });
    await other.interrupt();
    const { value: next } = await again;
    expect(next?.token).toBeGreaterThan(term.token);
    expect((await observer.next()).value).toMatchObject({ text: 'ours', token: next?.token });
    await listening.interrupt();
    await campaign.close();
    await observer.close();
  });
});

describe('the Election service', () => {
  test('and the library pass leadership to each other', async () => {
    const id = await lease();
    const { leader } = (await fixture.call('Election/Campaign', { name: 'board', lease: id, value: 'theirs' })) as {
      leader: Readonly<Record<string, string | number>>;
    };
    const election = fixture.client().election('board');
    expect(await election.leader()).toMatchObject({ text: 'theirs', token: BigInt(leader['rev'] ?? 0) });
    const campaign = election.campaign('ours');
    const pending = campaign.next();
    await fixture.waitForQueue('board', 2);
    await fixture.call('Election/Resign', { leader });
    const { value: term } = await pending;
    expect(await fixture.call('Election/Leader', { name: 'board' })).toMatchObject({
      kv: { value: 'ours', createRevision: Number(term?.token) },
    });
    const theirs = fixture.call('Election/Campaign', { name: 'board', lease: await lease(), value: 'theirs again' });
    await fixture.waitForQueue('board', 2);
    await campaign.close();
    await theirs;
    expect(await election.leader()).toMatchObject({ text: 'theirs again' });
  });
});
