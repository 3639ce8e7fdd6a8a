/** A simulated cluster, on which a test starts instances of the job `a`. */
import { sleep } from '../../src/client/clock.ts';
import { TestCluster } from '../../src/testing/test-cluster.ts';
import { asOnEtcd } from './as-on-etcd.ts';
import { onHost } from './on-host.ts';

export const nightly = { cron: '30 2 * * *' };
export const fail = () => Promise.reject(new Error('disk full'));

/** Runs a test that starts at midnight on 1 January 2026. Times are written `DD HH:MM`, in January. */
export async function scheduled(run, { etcd = false } = {}) {
  let members = [];
  await using cluster = await TestCluster.start({ members: 1, look: (all) => (members = all) });
  const [hosts, runs, errors] = [[], [], []];
  const clock = members[0].host;
  const short = (time) => time.slice(8, 16).replace('T', ' ');
  const wait = (ms) => sleep(cluster.clock, ms);
  const newHost = (skewMs = 0) => {
    const host = cluster.process();
    host.jumpWall(clock.wallMs() - host.clock.wallMs() + skewMs);
    hosts.push(host);
    return host;
  };
  const connect = (host) => (etcd ? asOnEtcd(host.client()) : host.client());
  const start = async (options, job = () => {}, host = newHost()) => {
    const client = onHost(`host-${hosts.indexOf(host)}`, () => connect(host));
    const onError = (error, { kind }) => errors.push(`${kind}: ${error.message}`);
    const schedule = await client.schedule('a', { onError, ...options }, (context) => {
      runs.push(short(context.occurrence) + (context.attempt > 1 ? ` #${context.attempt}` : ''));
      return job(context);
    });
    return { host, client, schedule };
  };
  /** Sets all clocks forward, and lets the instances notice. */
  const skipTo = async (...times) => {
    for (const time of times) {
      const byMs = Date.parse(`2026-01-${time.replace(' ', 'T')}Z`) - clock.wallMs();
      for (const host of [members[0].host, ...hosts]) host.jumpWall(byMs);
      await wait(65_000);
    }
  };
  const other = connect(newHost());
  const stored = async () => (await other.get('once:a%schedule')).json();
  await cluster.until(() => run({ cluster, clock, start, newHost, skipTo, wait, runs, errors, other, stored }), {
    within: '2h',
  });
}
