/** `npm run kit -- chart-upgrade`: upgrades an installation of release 0.3.0 on a single node, with the default delay and DNS cache. */
import assert from 'node:assert/strict';
import { documented, holdLock, startKubernetes } from './kubernetes.ts';
import { log, version } from './steps.ts';

const { sh, leasectl, upgrade, rollout, addNode } = await startKubernetes(30);
const releaseOf = (n) => sh(`kubectl exec leasehold-${n} -- leasectl version`);

log('install release 0.3.0');
await addNode('only');
await sh(documented('certs/members'));
await sh('helm install leasehold ../old/cluster/helm/leasehold --set leftOver=true');
await rollout();
assert.match(await releaseOf(0), /0\.3\.0/);
await leasectl('put kept yes');
const release = await holdLock(leasectl);

log('upgrade');
assert.match(await upgrade(`image=leasehold:${version},existing=true`), /members may share a node/);
await rollout();
for (const n of [0, 1, 2]) assert.ok((await releaseOf(n)).includes(version));
assert.equal(await leasectl('get kept'), 'kept\nyes\n');
await release();
process.exit();
