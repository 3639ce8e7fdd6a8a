/** The rows of the token table: what happens to a token or its user. Runs every call through each of them. */
import { setTimeout as pause } from 'node:timers/promises';
import { Probe, type ProbeResponse, type Transport, transports } from '../../../test/support/rpc-probe.ts';
import type { Server } from '../cluster.ts';
import { password } from '../credentials.ts';
import { base64 } from '../gateway.ts';
import { type Admin, keysUnder, type TokenType, withAuthCluster } from './cluster.ts';
import { type CallFixture, type CallName, calls } from './token-calls.ts';

type Event = (admin: Admin, user: string) => Promise<unknown>;

interface Scenario {
  readonly withoutToken?: true;
  readonly shortTtl?: true;
  /** Happens between the login and the start of the call. */
  readonly before?: Event;
  /** Happens after the call has started. */
  readonly during?: Event;
}

const shortTtlSeconds = 5;
/** etcd removes expired tokens once a second. */
const expire: Event = () => pause((shortTtlSeconds + 2) * 1_000);
const setPassword: Event = (admin, name) => admin.call('auth/user/changepw', { name, password });

const restart: Event = async (admin) => {
  // etcd restores the tokens of log entries that its backend has not committed. Defragmentation commits them.
  await admin.call('kv/put', { key: base64('restart') });
  await admin.call('maintenance/defragment', {});
  await admin.cluster.killLeader();
  await admin.cluster.restartKilled();
};

const scenarios = {
  'token valid': {},
  'token missing': { withoutToken: true },
  'expired before the call': { shortTtl: true, before: expire },
  'expired during the call': { shortTtl: true, during: expire },
  'authentication enabled during the call': {
    withoutToken: true,
    before: (admin) => admin.setAuth(false),
    during: (admin) => admin.setAuth(true),
  },
  'password set before the call': { before: setPassword },
  'password set during the call': { during: setPassword },
  'other permission granted': {
    during: (admin, name) => admin.call('auth/role/grant', { name, perm: keysUnder('other') }),
  },
  'permission revoked': { during: (admin, role) => admin.call('auth/role/revoke', { role, ...keysUnder(role) }) },
  'user deleted': { during: (admin, name) => admin.call('auth/user/delete', { name }) },
  'member restarted': { before: restart },
} as const satisfies Record<string, Scenario>;

export type ScenarioName = keyof typeof scenarios;

export interface Cell {
  readonly scenario: ScenarioName;
  readonly call: CallName;
  readonly transport: Transport;
  readonly tokenType: TokenType;
  readonly outcome: string;
}

const columns = (Object.keys(calls) as CallName[])
  .flatMap((call) => transports.map((transport) => ({ call, transport })))
  .filter(({ call, transport }) => call !== 'addWatcher' || transport === 'gRPC');

/** Runs all scenarios against a new single-member cluster. */
export async function observeCells(server: Server, tokenType: TokenType): Promise<Cell[]> {
  const cells: Cell[] = [];
  const all = Object.entries(scenarios) as [ScenarioName, Scenario][];
  for (const short of [undefined, true]) {
    await withAuthCluster(server, { tokenType, ttlSeconds: short ? shortTtlSeconds : 600 }, async (admin) => {
      for (const [name, scenario] of all.filter(([, { shortTtl }]) => shortTtl === short)) {
        const outcomes = await runScenario(admin, name.replaceAll(' ', '-'), scenario);
        cells.push(...outcomes.map((outcome) => ({ ...outcome, scenario: name, tokenType })));
      }
    });
  }
  return cells;
}

type Column = Pick<Cell, 'call' | 'transport'>;

async function runScenario(
  admin: Admin,
  user: string,
  scenario: Scenario,
): Promise<(Column & Pick<Cell, 'outcome'>)[]> {
  await admin.addUser(user);
  const prepared = await Promise.all(columns.map((column) => createKey(admin, user, column)));
  const token = scenario.withoutToken ? undefined : await admin.login(user);
  const fixtures = prepared.map((each) => {
    const probe = new Probe(calls[each.call].method, { endpoint: admin.endpoint, transport: each.transport, token });
    return { ...each, admin, probe };
  });
  try {
    await scenario.before?.(admin, user);
    const started = await Promise.all(fixtures.map((fixture) => calls[fixture.call].start(fixture)));
    if (scenario.during !== undefined) {
      const refused = started.find(({ outcome }) => outcome !== 'ok');
      if (refused !== undefined) throw new Error(`${user}: a call failed before the event: ${refused.outcome}`);
      // etcd creates the watchers behind Lock and Observe asynchronously.
      await pause(300);
      await scenario.during(admin, user);
    }
    return await Promise.all(
      fixtures.map(async ({ call, transport, ...fixture }, i) => {
        const first = started[i] as ProbeResponse;
        const { outcome } = first.outcome === 'ok' ? await calls[call].resume(fixture) : first;
        return { call, transport, outcome };
      }),
    );
  } finally {
    for (const { probe } of fixtures) probe.close();
  }
}

async function createKey(
  admin: Admin,
  user: string,
  column: Column,
): Promise<Column & Omit<CallFixture, 'admin' | 'probe'>> {
  const name = `${user}/${column.call}-${column.transport}`;
  const { ID: holderLease } = await admin.call('lease/grant', { TTL: 600 });
  // A Lock call with the holder's lease would not wait.
  const { ID: lease } = column.call === 'lock' ? await admin.call('lease/grant', { TTL: 600 }) : { ID: holderLease };
  const key = base64(`${name}/${BigInt(String(holderLease)).toString(16)}`);
  await admin.call('kv/put', { key, lease: holderLease });
  return { ...column, name, key, lease };
}
