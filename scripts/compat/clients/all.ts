/** Everything that `npm run compat` can run, in order. */
import type { Client } from '../client.ts';
import { authSuites } from './auth.ts';
import { clientv3s } from './clientv3.ts';
import { coredns } from './coredns.ts';
import { curl } from './curl.ts';
import { etcdTests } from './etcd-tests.ts';
import { authEtcdctls, etcdctls } from './etcdctl.ts';
import { h2spec } from './h2spec.ts';
import { libraries } from './languages.ts';
import { lockFaults } from './lock-faults.ts';
import { patroni, patroniMigration } from './patroni.ts';
import { proxies } from './proxies.ts';
import { requests } from './requests.ts';
import { resolver } from './resolver.ts';

/** These run once more, with certificates and a user. */
const alsoWithTls = ['clientv3-3.7', 'npm-etcd3', 'python-etcd3', 'patroni'];
const tlsClients = [...clientv3s, ...libraries, patroni]
  .filter(({ name }) => alsoWithTls.includes(name))
  .map((client): Client => ({ ...client, name: `tls-${client.name}`, security: 'user' }));

export const clients: readonly Client[] = [
  ...etcdctls,
  ...clientv3s,
  resolver,
  ...libraries,
  lockFaults,
  coredns,
  patroni,
  patroniMigration,
  ...authEtcdctls,
  ...tlsClients,
  curl,
  ...proxies,
  h2spec,
  ...authSuites,
  requests,
  ...etcdTests,
];
