/** Authentication suites: the token table, long-lived clients, and concurrent logins. Each starts its own clusters. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { quantile } from '../../../src/base/quantile.ts';
import { progress } from '../../bench/report.ts';
import { type TokenType, tokenTypes, withAuthCluster } from '../auth/cluster.ts';
import { loginBurst } from '../auth/login-burst.ts';
import { observeCells } from '../auth/token-scenarios.ts';
import { cellName, expectedOnEtcd, expectedOnLeasehold } from '../auth/token-table.ts';
import type { Check, Client, Log } from '../client.ts';
import type { Server } from '../cluster.ts';
import { password } from '../credentials.ts';
import { goPrograms } from '../go-module.ts';
import { type Program, runProgram } from '../program.ts';
import { jetcdProgram, jetcdVersion } from './languages.ts';
import { newestRelease } from './releases.ts';

const programs = fileURLToPath(new URL('../programs/', import.meta.url));
const loginCount = 500;

type Suite = (server: Server, log: Log) => Promise<readonly Check[]>;

function suite(name: string, version: string, what: string, prepare: () => Promise<Suite>): Client {
  return {
    name: `auth-${name}`,
    version,
    what,
    members: 0,
    prepare: async () => {
      const run = await prepare();
      return async ({ server }, log) => {
        const checks = await run(server, log);
        const failures = checks.filter(({ failed }) => failed !== undefined);
        for (const { name: check, failed } of failures) log(`${check}: ${failed}\n`);
        // `compareChecks` ignores a check that also fails on etcd, but leasehold must pass all of these.
        if (server.name !== 'leasehold' || failures.length === 0) return checks;
        return [...checks, { name: 'all checks pass', failed: `${failures.length} failed` }];
      };
    },
  };
}

const tokenTable: Suite = async (server) => {
  const expected = server.name === 'leasehold' ? expectedOnLeasehold : expectedOnEtcd;
  const cells = await Promise.all(tokenTypes.map((tokenType) => observeCells(server, tokenType)));
  return cells.flat().map((cell) => {
    const name = cellName(cell);
    return cell.outcome === expected(cell) ? { name } : { name, failed: `${cell.outcome}; expected ${expected(cell)}` };
  });
};

function longLived({ command }: Program): Suite {
  const ttlSeconds = 8;
  const run = (server: Server, log: Log, tokenType: TokenType): Promise<Check[]> =>
    withAuthCluster(server, { tokenType, ttlSeconds, members: 3 }, async (admin) => {
      await admin.addUser('app');
      const env = {
        ...process.env,
        COMPAT_PASSWORD: password,
        COMPAT_TOKEN: tokenType,
        COMPAT_TOKEN_TTL: `${ttlSeconds}`,
      };
      const checks = await runProgram({ command, env }, admin.cluster, log);
      return checks.map((check) => ({ ...check, name: `${tokenType}: ${check.name}` }));
    });
  return async (server, log) => [...(await run(server, log, 'simple')), ...(await run(server, log, 'JWT'))];
}

async function goProgram(): Promise<Program> {
  const folder = await goPrograms('clientv3-tokens', {
    requires: [`go.etcd.io/etcd/client/v3@v${newestRelease.version}`],
    sources: [join(programs, 'clientv3-tokens/main.go'), join(programs, 'clientv3/report.go')],
    programs: { tokens: '.' },
  });
  return { command: [join(folder, 'tokens')] };
}

const logins: Suite = (server) =>
  withAuthCluster(server, { tokenType: 'simple', ttlSeconds: 3_600, bcryptCost: 10 }, async (admin) => {
    progress(`${server.name}: adding ${loginCount} users, then logging in`);
    const { errors, seconds, idleMs, burstMs } = await loginBurst(admin, loginCount);
    const renewals = `renewals before ${percentiles(idleMs)}, during ${percentiles(burstMs)}`;
    progress(`${server.name}: ${loginCount - errors.length} logins in ${seconds.toFixed(1)} s; ${renewals}`);
    const name = 'all logins succeed';
    return [errors.length === 0 ? { name } : { name, failed: `${errors.length} failed: ${errors[0]}` }];
  });

function percentiles(sortedMs: readonly number[]): string {
  return [50, 99].map((p) => `p${p} ${quantile(sortedMs, p / 100).toFixed(1)} ms`).join(' ');
}

const lifetimes = 'leases and watches through six token lifetimes, a leader kill and a password change';

export const authSuites: readonly Client[] = [
  suite(
    'tokens',
    newestRelease.version,
    'every kind of call with missing, expired and revoked tokens',
    async () => tokenTable,
  ),
  suite('clientv3', newestRelease.version, lifetimes, async () => longLived(await goProgram())),
  suite('jetcd', jetcdVersion, lifetimes, async () => longLived(await jetcdProgram('Tokens'))),
  suite('logins', newestRelease.version, `${loginCount} users log in at once from one address`, async () => logins),
];
