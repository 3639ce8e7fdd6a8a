/**
 * Stands in for the network of a Kubernetes cluster: a bridge for the pods, a caching DNS server, and the Service
 * `leasehold`.
 */
import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { connect, createServer } from 'node:net';
import { run } from './steps.ts';

const ownAddress = '10.77.0.1';

/** `listPods` returns the running pods. The Service also listens on 127.0.0.1, as after `kubectl port-forward`. */
export function startNetwork(listPods, dns) {
  run(`mount -t tmpfs tmpfs /run; mkdir /run/exec; ip link set lo up
    ip link add pods address 02:00:00:00:00:01 type bridge; ip address add ${ownAddress}/24 dev pods; ip link set pods up
    printf 'nameserver ${ownAddress}\\nsearch default.svc.cluster.local cluster.local\\noptions ndots:5\\n' >image/etc/resolv.conf`);

  createServer((client) => {
    const ready = listPods().filter(
      (pod) => pod.isReady && pod.deletedAtMs === undefined && /^leasehold-\d$/.test(pod.name),
    );
    if (ready.length === 0) return client.destroy();
    const member = connect(2379, ready[randomInt(ready.length)].address);
    client
      .on('error', () => member.destroy())
      .pipe(member.on('error', () => client.destroy()))
      .pipe(client);
  }).listen(2379, '0.0.0.0');

  const cache = new Map();
  serveDns((name) => {
    if (name === 'leasehold.default.svc.cluster.local') return ownAddress;
    if (!cache.has(name)) {
      cache.set(
        name,
        listPods().find((pod) => name === `${pod.name}.leasehold-members.default.svc.cluster.local`)?.address,
      );
      setTimeout(() => cache.delete(name), dns.cacheSeconds * 1_000);
    }
    return cache.get(name);
  });
}

function serveDns(resolve) {
  const socket = createSocket('udp4').bind(53, ownAddress);
  socket.on('message', (query, sender) => {
    const labels = [];
    let end = 12;
    for (; query[end] > 0; end += query[end] + 1) labels.push(query.toString('latin1', end + 1, end + 1 + query[end]));
    const address = resolve(labels.join('.'));
    const hasAnswer = address !== undefined && query.readUInt16BE(end + 1) === 1;
    // The flags, with NXDOMAIN for an unknown name, and the numbers of records.
    const header = [0x85, address === undefined ? 0x83 : 0x80, 0, 1, 0, Number(hasAnswer), 0, 0, 0, 0];
    // An A record for the name in the question.
    const answer = hasAnswer ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, ...address.split('.').map(Number)] : [];
    socket.send(
      Buffer.from([...query.subarray(0, 2), ...header, ...query.subarray(12, end + 5), ...answer]),
      sender.port,
      sender.address,
    );
  });
}
