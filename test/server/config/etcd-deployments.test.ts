/** Configurations of common etcd deployments work unchanged, with few warnings. */
import { describe, expect, it } from 'vitest';
import { type MemberConfig, readConfig } from '../../../src/server/config/config.ts';

function parseConfig(argv: readonly string[], env: Record<string, string> = {}): MemberConfig {
  const result = readConfig(argv, env);
  if (result.type !== 'run') throw new Error(JSON.stringify(result));
  expect(result.config.initialError).toBeUndefined();
  return result.config;
}
const insecureWarning = (what: string, url: string) =>
  expect.stringMatching(`^${what} on ${url} are neither encrypted nor authenticated`);

describe('flags', () => {
  const kubeadm = [
    '--name=cp1',
    '--data-dir=/var/lib/etcd',
    '--snapshot-count=10000',
    '--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.5:2379',
    '--advertise-client-urls=https://10.0.0.5:2379',
    '--listen-peer-urls=https://10.0.0.5:2380',
    '--initial-advertise-peer-urls=https://10.0.0.5:2380',
    '--initial-cluster=cp1=https://10.0.0.5:2380',
    '--listen-metrics-urls=http://127.0.0.1:2381',
    '--cert-file=/etc/kubernetes/pki/etcd/server.crt',
    '--key-file=/etc/kubernetes/pki/etcd/server.key',
    '--trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt',
    '--client-cert-auth=true',
    '--peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt',
    '--peer-key-file=/etc/kubernetes/pki/etcd/peer.key',
    '--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt',
    '--peer-client-cert-auth=true',
  ];

  it.each([
    ['1.34 and later', ['--feature-gates=InitialCorruptCheck=true', '--watch-progress-notify-interval=5s']],
    ['earlier', ['--experimental-initial-corrupt-check=true', '--experimental-watch-progress-notify-interval=5s']],
  ])('the manifest of kubeadm %s', (_release, flags) => {
    const config = parseConfig([...kubeadm, ...flags]);
    expect(config).toMatchObject({ name: 'cp1', watchProgressMs: 5_000, listenMetricsUrls: [{ port: 2381 }] });
    expect(config).toMatchObject({ clientTls: { requiresClientCert: true }, peerTls: { verifiesMemberHosts: true } });
    expect(config.warnings).toEqual([]);
  });

  it('the StatefulSet of etcd’s documentation', () => {
    const host = 'etcd-0.etcd';
    const config = parseConfig(
      [
        '--name=etcd-0',
        '--data-dir=/data',
        '--wal-dir=/data/wal',
        '--listen-peer-urls=http://0.0.0.0:2380',
        '--listen-client-urls=http://0.0.0.0:2379',
        `--advertise-client-urls=http://${host}:2379`,
        '--initial-cluster-state=new',
        '--initial-cluster-token=etcd-namespace',
        `--initial-cluster=etcd-0=http://${host}:2380,etcd-1=http://etcd-1.etcd:2380,etcd-2=http://etcd-2.etcd:2380`,
        `--initial-advertise-peer-urls=http://${host}:2380`,
        '--listen-metrics-urls=http://0.0.0.0:8080',
      ],
      // Variables that Kubernetes sets for the service.
      {
        ETCD_SERVICE_HOST: '10.96.0.7',
        ETCD_SERVICE_PORT_ETCD_CLIENT: '2379',
        ETCD_PORT: 'tcp://10.96.0.7:2379',
        ETCD_PORT_2379_TCP_ADDR: '10.96.0.7',
      },
    );
    expect(config.initialCluster.map(({ name }) => name)).toEqual(['etcd-0', 'etcd-1', 'etcd-2']);
    expect(config.warnings).toEqual([
      '--wal-dir has no effect: the log is kept under --data-dir',
      insecureWarning('members', 'http://0.0.0.0:2380'),
      insecureWarning('clients', 'http://0.0.0.0:2379'),
    ]);
  });

  it('containers that use 0.0.0.0 in every URL', () => {
    const all = (port: number) => `http://0.0.0.0:${port}`;
    const config = parseConfig([
      `--advertise-client-urls=${all(2379)}`,
      `--listen-client-urls=${all(2379)}`,
      `--listen-peer-urls=${all(2380)}`,
      `--initial-advertise-peer-urls=${all(2380)}`,
      `--initial-cluster=default=${all(2380)}`,
    ]);
    expect(config.initialWarnings).toEqual([
      expect.stringContaining('specify a host in --initial-advertise-peer-urls before'),
    ]);
  });
});

describe('variables', () => {
  it('the Bitnami chart', () => {
    const pod = 'etcd-0.etcd-headless.default.svc.cluster.local';
    const config = parseConfig([], {
      ETCD_NAME: 'etcd-0',
      ETCD_DATA_DIR: '/bitnami/etcd/data',
      ETCD_LOG_LEVEL: 'info',
      ETCD_AUTH_TOKEN: 'jwt,priv-key=/opt/bitnami/etcd/certs/token/jwt-token.pem,sign-method=RS256,ttl=10m',
      ETCD_ADVERTISE_CLIENT_URLS: `http://${pod}:2379,http://etcd.default.svc.cluster.local:2379`,
      ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:2379',
      ETCD_INITIAL_ADVERTISE_PEER_URLS: `http://${pod}:2380`,
      ETCD_LISTEN_PEER_URLS: 'http://0.0.0.0:2380',
      ETCD_AUTO_COMPACTION_MODE: 'periodic',
      ETCD_AUTO_COMPACTION_RETENTION: '',
      ETCD_INITIAL_CLUSTER_TOKEN: 'etcd-cluster-k8s',
      ETCD_INITIAL_CLUSTER_STATE: 'new',
      ETCD_INITIAL_CLUSTER: `etcd-0=http://${pod}:2380`,
      ETCD_ON_K8S: 'yes',
      ETCD_UNSUPPORTED_ARCH: 'arm64',
      ETCD_START_FROM_SNAPSHOT: 'no',
      ETCD_DISASTER_RECOVERY: 'no',
      ETCD_CLUSTER_DOMAIN: 'etcd-headless.default.svc.cluster.local',
      ETCD_ROOT_PASSWORD: 'secret',
    });
    expect(config).toMatchObject({ name: 'etcd-0', dataDir: '/bitnami/etcd/data', autoCompaction: undefined });
    expect(config.jwt).toMatchObject({ signMethod: 'RS256', publicKeyFile: undefined, ttlMs: 600_000 });
    expect(config.advertiseClientUrls).toHaveLength(2);
    expect(config.warnings).toEqual([
      'ignoring unknown environment variables: ETCD_ON_K8S, ETCD_START_FROM_SNAPSHOT, ETCD_DISASTER_RECOVERY, ETCD_CLUSTER_DOMAIN, ETCD_ROOT_PASSWORD',
      insecureWarning('members', 'http://0.0.0.0:2380'),
      insecureWarning('clients', 'http://0.0.0.0:2379'),
    ]);
  });

  it('Kubernetes variables for a service named leasehold cause no warning', () => {
    const service = {
      LEASEHOLD_PORT: 'tcp://10.96.0.7:2379',
      LEASEHOLD_SERVICE_HOST: '10.96.0.7',
      LEASEHOLD_SERVICE_PORT: '2379',
      LEASEHOLD_SERVICE_PORT_CLIENT: '2379',
      LEASEHOLD_PORT_2379_TCP: 'tcp://10.96.0.7:2379',
      LEASEHOLD_PORT_2379_TCP_PROTO: 'tcp',
      LEASEHOLD_HEADLESS_SERVICE_HOST: 'None',
    };
    expect(parseConfig([], service).warnings).toEqual([]);
  });
});
