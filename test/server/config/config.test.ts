/** Flags, environment variables, defaults and configuration errors. */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { release } from '../../../src/base/release.ts';
import { type MemberConfig, readConfig } from '../../../src/server/config/config.ts';
import { namesAndAliases } from '../../../src/server/config/flags/definition.ts';
import { memberFlags } from '../../../src/server/config/flags/flags.ts';
import { toolVersion } from '../../../src/tools/cli/commands/tool.ts';

function config(argv: readonly string[], env: Record<string, string> = {}): MemberConfig {
  const result = readConfig(argv, env);
  if (result.type !== 'run') throw new Error(JSON.stringify(result));
  return result.config;
}
function errorFor(argv: readonly string[], env: Record<string, string> = {}): string {
  const result = readConfig(argv, env);
  if (result.type !== 'error') throw new Error(`not rejected: ${argv.join(' ')}`);
  expect(result.line).not.toContain('\n');
  expect(result.exitCode).toBeGreaterThan(0);
  return result.line;
}
/** Returns the error that applies only at bootstrap. */
function bootstrapErrorFor(argv: readonly string[], env: Record<string, string> = {}): string {
  const { initialError } = config(argv, env);
  expect(initialError).not.toContain('\n');
  return initialError ?? '';
}

describe('valid configurations', () => {
  it.each(['true', 'True', '1'])('--auto-tls=%s allows an https metrics URL', (value) => {
    const { clientTls } = config([`--auto-tls=${value}`, '--listen-metrics-urls=https://127.0.0.1:2381']);
    expect(clientTls?.selfSigned?.hosts).toEqual(['127.0.0.1']);
  });

  it.each([[[]], [['--peer-auto-tls']]])('a peer client certificate without --peer-cert-file warns (%j)', (flags) => {
    const pair = [...flags, '--peer-client-cert-file=a', '--peer-client-key-file=b'];
    const warning = '--peer-client-cert-file: has no effect without --peer-cert-file; set that too, or leave it out';
    expect(config(pair).warnings).toContain(warning);
    expect(config([...pair, '--peer-cert-file=c', '--peer-key-file=d']).warnings).not.toContain(warning);
  });

  it('the default is one member on etcd’s loopback ports', () => {
    expect(config([])).toEqual({
      name: 'default',
      dataDir: 'default.leasehold',
      listenPeerUrls: [{ host: '127.0.0.1', port: 2380, secure: false, text: 'http://127.0.0.1:2380' }],
      listenClientUrls: [{ host: '127.0.0.1', port: 2379, secure: false, text: 'http://127.0.0.1:2379' }],
      listenClientHttpUrls: [],
      listenMetricsUrls: [],
      advertiseClientUrls: ['http://127.0.0.1:2379'],
      advertisePeerUrls: ['http://127.0.0.1:2380'],
      initialCluster: [{ name: 'default', peerUrls: ['http://127.0.0.1:2380'] }],
      initialFlagSources: new Map(),
      initialWarnings: [],
      initialClusterState: 'new',
      initialClusterToken: 'etcd-cluster',
      forceNewCluster: false,
      recoveryWaitMs: undefined,
      heartbeatMs: 100,
      electionMs: 1000,
      quotaBytes: 2 * 1024 * 1024 * 1024,
      learnersMax: 1,
      limitsHistory: true,
      steadyMs: 5_000,
      txnOpsMax: 128,
      requestBytesMax: 1_572_864,
      streamsMax: 10_000,
      grpcKeepalive: { intervalMs: 7_200_000, timeoutMs: 20_000 },
      requestTimeoutMs: 7_000,
      watchProgressMs: 600_000,
      slowTurnMs: 100,
      slowRequestMs: 300,
      scrubIntervalMs: 86_400_000,
      jsonGateway: true,
      console: true,
      tokenTtlMs: 300_000,
      bcryptCost: 10,
      certificatesNameUsers: false,
      logLevel: 'info',
      logFormat: 'json',
      logOutputs: ['default'],
      peerDial: new Map(),
      peerHints: new Map(),
      bumpRevisionIfNew: true,
      refusesForeignHosts: true,
      refusesForeignOrigins: true,
      warnings: [],
    });
  });

  it('a member of three, with the flags of an etcd Procfile', () => {
    const result = config(
      '--name n2 --listen-client-urls http://127.0.0.1:22379 --advertise-client-urls http://127.0.0.1:22379 --listen-peer-urls http://127.0.0.1:22380 --initial-advertise-peer-urls http://127.0.0.1:22380/ --initial-cluster-token t --initial-cluster n3=http://127.0.0.1:32380,n1=http://127.0.0.1:2380,n2=http://127.0.0.1:22380 --initial-cluster-state new --enable-pprof --logger=zap --log-outputs=stderr'.split(
        ' ',
      ),
    );
    expect(result.initialCluster.map((member) => member.name)).toEqual(['n1', 'n2', 'n3']);
    expect(result.dataDir).toBe('n2.leasehold');
    expect(result.warnings).toEqual(['--enable-pprof has no effect: Node has its own profiler (node --cpu-prof)']);
  });

  it('a flag overrides LEASEHOLD_*, which overrides ETCD_*; empty variables are ignored', () => {
    const env = { ETCD_NAME: 'e', LEASEHOLD_NAME: 'l', ETCD_HEARTBEAT_INTERVAL: '50', LEASEHOLD_DATA_DIR: '' };
    expect(config([], env)).toMatchObject({ name: 'l', heartbeatMs: 50, dataDir: 'l.leasehold' });
    expect(config(['--name=f'], env).name).toBe('f');
    expect(config([], { ETCD_NAME: 'e' }).name).toBe('e');
  });

  it('a joining member accepts a list with an unnamed member', () => {
    const argv = ['--name=n3', '--initial-cluster==http://h2:1,n1=http://h1:1,n3=http://127.0.0.1:2380'];
    expect(config([...argv, '--initial-cluster-state=existing'])).toMatchObject({
      initialCluster: [{ name: '', peerUrls: ['http://h2:1'] }, { name: 'n1' }, { name: 'n3' }],
      initialError: undefined,
    });
    expect(config(argv).initialError).toContain('is not name=http://host:port');
  });

  it('--peer-dial overrides peer URLs', () => {
    const cluster = 'n1=http://127.0.0.1:2380,n2=http://127.0.0.1:2,n3=http://127.0.0.1:3';
    const result = config([
      '--name=n1',
      `--initial-cluster=${cluster}`,
      '--peer-dial=n2=http://127.0.0.1:22,n3=http://127.0.0.1:33',
    ]);
    expect([...result.peerDial]).toEqual([
      ['n2', 'http://127.0.0.1:22'],
      ['n3', 'http://127.0.0.1:33'],
    ]);
  });

  it('several client URLs, IPv6, port 0', () => {
    const result = config([
      '--listen-client-urls=http://127.0.0.1:0,http://[::1]:2379',
      '--listen-peer-urls',
      'http://localhost:9',
    ]);
    expect(result.listenClientUrls.map((url) => [url.host, url.port])).toEqual([
      ['127.0.0.1', 0],
      ['::1', 2379],
    ]);
    expect(result.advertiseClientUrls).toEqual([]);
    expect(result.advertisePeerUrls).toEqual(['http://localhost:9']);
  });

  it('numbers and durations', () => {
    expect(config(['--scrub-interval=0']).scrubIntervalMs).toBe(0);
    const result = config('--quota-backend-bytes=0 --request-timeout=2500ms --max-txn-ops=5'.split(' '));
    expect(result).toMatchObject({
      quotaBytes: 2 * 1024 * 1024 * 1024,
      requestTimeoutMs: 2500,
      txnOpsMax: 5,
      warnings: [],
    });
    expect(config(['--quota-backend-bytes=-1']).quotaBytes).toBe(Number.POSITIVE_INFINITY);
    expect(config(['--quota-backend-bytes=20000']).quotaBytes).toBe(20_000);
  });

  it('numbers and log levels are accepted in all of etcd’s forms, and out-of-range values are clamped', () => {
    const argv = ['--heartbeat-interval=0x64', '--election-timeout=1_500', '--quota-backend-bytes=+20000'];
    const result = config([
      ...argv,
      '--log-level=WARNING',
      '--max-concurrent-streams=0',
      '--name=a b/c',
      '--data-dir=d',
    ]);
    expect(result).toMatchObject({
      heartbeatMs: 100,
      electionMs: 1_500,
      quotaBytes: 20_000,
      logLevel: 'warn',
      name: 'a b/c',
    });
    expect([result.streamsMax, result.warnings]).toEqual([10_000, []]);
    expect(config(['--heartbeat-interval=5', '--election-timeout=25', '--max-txn-ops=1000000'])).toMatchObject({
      heartbeatMs: 10,
      electionMs: 50,
      txnOpsMax: 100_000,
      warnings: [
        '--heartbeat-interval: 5 is adjusted to 10, the minimum',
        '--max-txn-ops: 1000000 is adjusted to 100000, the maximum',
      ],
    });
    expect(config(['--initial-cluster=default=http://127.0.0.1:2380,']).initialError).toBeUndefined();
    expect(config(['--max-request-bytes=10485760'])).toMatchObject({ requestBytesMax: 10_485_760, warnings: [] });
    expect(config(['--max-request-bytes=67108864'])).toMatchObject({
      requestBytesMax: 67_108_864,
      warnings: [
        'exceeded recommended request limit: --max-request-bytes is 67108864, the recommended maximum is 10485760',
      ],
    });
  });

  it.each([
    ['', 600_000],
    ['--watch-progress-notify-interval=0', 600_000],
    ['--watch-progress-notify-interval=1m30s', 90_000],
    ['--experimental-watch-progress-notify-interval=5s', 5_000],
    ['--experimental-watch-progress-notify-interval=5ms', 100],
    ['--watch-progress-notify-interval=7s --experimental-watch-progress-notify-interval=5s', 7_000],
  ])('watch progress interval: %s', (flags, watchProgressMs) => {
    expect(config(flags === '' ? [] : flags.split(' '))).toMatchObject({ watchProgressMs, warnings: [] });
  });

  it.each([
    ['', undefined],
    ['--auto-compaction-retention=0', undefined],
    ['--auto-compaction-mode=revision', undefined],
    ['--auto-compaction-retention=', undefined],
    ['--auto-compaction-retention=5ms', { mode: 'periodic', periodMs: 1_000 }],
    ['--auto-compaction-retention=5m', { mode: 'periodic', periodMs: 300_000 }],
    ['--auto-compaction-retention=8 --auto-compaction-mode=periodic', { mode: 'periodic', periodMs: 8 * 3_600_000 }],
    ['--auto-compaction-mode=revision --auto-compaction-retention=1000', { mode: 'revision', revisions: 1_000 }],
  ])('auto-compaction: %s', (flags, autoCompaction) => {
    expect(config(flags === '' ? [] : flags.split(' '))).toMatchObject({ autoCompaction, warnings: [] });
  });

  it.each([
    [
      '--auto-compaction-retention=soon',
      '"soon" is not a valid retention; use a duration such as 30m, or a number of hours',
    ],
    [
      '--auto-compaction-retention=-5',
      '"-5" is not a valid retention; use a duration such as 30m, or a number of hours',
    ],
    ['--auto-compaction-mode=period', '"period" is not one of periodic, revision'],
    [
      '--auto-compaction-mode=revision --auto-compaction-retention=1h',
      '"1h" is not a number of revisions, such as 1000',
    ],
  ])('invalid auto-compaction: %s', (flags, message) => {
    const result = readConfig(flags.split(' '), {});
    expect(result.type === 'error' ? result.line : result.type).toContain(message);
  });

  it.each([
    ['--name=a', true],
    ['--auto-compaction-retention=', true],
    ['--auto-compaction-retention=1h', true],
    ['--auto-compaction-retention=0', false],
    ['--auto-compaction-retention=0s', false],
    ['--auto-compaction-when-full=false', false],
    ['--auto-compaction-retention=0 --auto-compaction-when-full', true],
  ])('the limit on history: %s', (flags, limitsHistory) => {
    expect(config(flags.split(' '))).toMatchObject({ limitsHistory });
  });

  it('warns about ignored settings and unauthenticated client ports', () => {
    const argv = [
      '--metrics=extensive',
      '--auto-compaction-retention=0',
      '--listen-client-urls=http://10.0.0.1:2379',
      '--pre-vote=true',
    ];
    const { warnings } = config(argv, {
      LEASEHOLD_NAMES: 'x',
      ETCD_BCRYPT_COST: '12',
      ETCDCTL_API: '3',
      ETCD_ON_K8S: 'yes',
      ETCD_ROOT_PASSWORD: 'secret',
      ETCD_LISTEN_CLIENT_URL: 'http://127.0.0.1:1',
    });
    expect(warnings).toEqual([
      'unknown variable LEASEHOLD_NAMES in the environment (did you mean LEASEHOLD_NAME?)',
      'ignoring unknown environment variables: ETCD_ON_K8S, ETCD_ROOT_PASSWORD, ETCD_LISTEN_CLIENT_URL (did you mean ETCD_LISTEN_CLIENT_URLS?)',
      '--metrics has no effect: there is one set of metrics',
      'clients on http://10.0.0.1:2379 are neither encrypted nor authenticated; anyone who can connect has full access',
    ]);
  });

  it('an unsupported boolean flag warns only if it differs from our behavior, and consumes no argument', () => {
    const always = ['experimental-enable-lease-checkpoint', 'pre-vote'];
    expect(config(always.map((name) => `--${name}=1`)).warnings).toEqual([]);
    expect(config(always.map((name) => `--${name}=false`)).warnings).toEqual(
      always.map((name) => `--${name} has no effect: always enabled`),
    );
    expect(config(['--socket-reuse-port', '--name=n7', '--snapshot-count=10'])).toMatchObject({
      name: 'n7',
      warnings: [
        '--snapshot-count has no effect: the log is truncated by size',
        '--socket-reuse-port has no effect: processes cannot share a port',
      ],
    });
    expect(config(['--force-new-cluster=0', '--auto-tls=F'])).toMatchObject({ forceNewCluster: false, warnings: [] });
    expect(config([]).steadyMs).toBe(5_000);
    expect(config(['--strict-reconfig-check=false'])).toMatchObject({ steadyMs: 0, warnings: [] });
    expect(config(['--force-new-cluster'])).toMatchObject({ forceNewCluster: true, warnings: [] });
  });

  it('help and version', () => {
    const help = readConfig(['--help'], {});
    expect(help.type === 'print' && help.text).toContain('--listen-client-urls');
    const versions = readConfig(['--version'], {});
    // Our scripts parse the first line, and etcd's the second.
    expect(versions.type === 'print' && versions.text.split('\n')).toEqual([
      `leasehold Version: ${release}`,
      expect.stringMatching(/^etcd Version: 3\.\d+\.\d+$/),
      '',
    ]);
    const { version } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')) as {
      version: string;
    };
    expect([release, toolVersion]).toEqual([version, version]);
  });

  it('knows every flag of etcd 3.4 to 3.7, each once', () => {
    const names = memberFlags.flatMap(namesAndAliases);
    expect(names.filter((name, i) => names.indexOf(name) !== i)).toEqual([]);
    const newer =
      'advertise-client-urls auth-token auth-token-ttl auto-compaction-mode auto-compaction-retention auto-tls backend-batch-interval backend-batch-limit backend-bbolt-freelist-type bcrypt-cost bootstrap-defrag-threshold-megabytes cert-file client-cert-auth client-cert-file client-crl-file client-key-file compact-hash-check-time compaction-batch-limit compaction-sleep-interval config-file corrupt-check-time cors data-dir discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints discovery-fallback discovery-insecure-skip-tls-verify discovery-insecure-transport discovery-keepalive-time discovery-keepalive-timeout discovery-key discovery-password discovery-request-timeout discovery-srv discovery-srv-name discovery-token discovery-user distributed-tracing-address distributed-tracing-instance-id distributed-tracing-sampling-rate distributed-tracing-service-name downgrade-check-time election-timeout enable-distributed-tracing enable-grpc-gateway enable-log-rotation enable-pprof force-new-cluster grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout heartbeat-interval initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token initial-election-tick-advance key-file listen-metrics-urls listen-peer-urls log-format log-level log-outputs log-rotation-config-json logger max-concurrent-streams max-learners max-request-bytes max-snapshots max-txn-ops max-wals memory-mlock metrics name peer-auto-tls peer-cert-file peer-client-cert-auth peer-client-cert-file peer-client-key-file peer-crl-file peer-key-file peer-skip-client-san-verification peer-trusted-ca-file pre-vote quota-backend-bytes raft-read-timeout raft-write-timeout self-signed-cert-validity snapshot-catchup-entries snapshot-count socket-reuse-address socket-reuse-port strict-reconfig-check tls-max-version tls-min-version trusted-ca-file unsafe-no-fsync v2-deprecation wal-dir warning-apply-duration warning-unary-request-duration watch-progress-notify-interval';
    const experimental =
      'experimental-backend-bbolt-freelist-type experimental-bootstrap-defrag-threshold-megabytes experimental-compact-hash-check-enabled experimental-compact-hash-check-time experimental-compaction-batch-limit experimental-compaction-sleep-interval experimental-corrupt-check-time experimental-distributed-tracing-address experimental-distributed-tracing-instance-id experimental-distributed-tracing-sampling-rate experimental-distributed-tracing-service-name experimental-downgrade-check-time experimental-enable-distributed-tracing experimental-enable-lease-checkpoint experimental-enable-lease-checkpoint-persist experimental-initial-corrupt-check experimental-memory-mlock experimental-peer-skip-client-san-verification experimental-snapshot-catchup-entries experimental-stop-grpc-service-on-defrag experimental-txn-mode-write-with-shared-buffer experimental-warning-apply-duration experimental-warning-unary-request-duration experimental-watch-progress-notify-interval';
    expect(`${newer} ${experimental}`.split(' ').filter((name) => !names.includes(name))).toEqual([]);
    const etcd =
      'name data-dir wal-dir snapshot-count heartbeat-interval election-timeout initial-election-tick-advance listen-peer-urls listen-client-urls max-snapshots max-wals quota-backend-bytes backend-batch-interval backend-batch-limit max-txn-ops max-request-bytes max-concurrent-streams grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token advertise-client-urls discovery discovery-fallback discovery-proxy discovery-srv discovery-srv-name strict-reconfig-check pre-vote auto-compaction-retention auto-compaction-mode enable-v2 cert-file key-file client-cert-auth client-crl-file client-cert-allowed-hostname trusted-ca-file auto-tls peer-cert-file peer-key-file peer-client-cert-auth peer-trusted-ca-file peer-cert-allowed-cn peer-cert-allowed-hostname peer-auto-tls peer-crl-file cipher-suites cors host-whitelist auth-token bcrypt-cost auth-token-ttl enable-pprof metrics listen-metrics-urls logger log-outputs log-level proxy proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout proxy-read-timeout experimental-initial-corrupt-check experimental-corrupt-check-time experimental-enable-v2v3 experimental-backend-bbolt-freelist-type experimental-enable-lease-checkpoint experimental-compaction-batch-limit experimental-peer-skip-client-san-verification experimental-watch-progress-notify-interval experimental-warning-apply-duration force-new-cluster debug log-package-levels config-file';
    expect(etcd.split(' ').filter((name) => !names.includes(name))).toEqual([]);
  });
});

describe('each error is one line that names the flag and the fix', () => {
  const three = 'n1=http://127.0.0.1:1001,n2=http://127.0.0.1:1002,n3=http://127.0.0.1:1003';
  it.each<[string, string]>([
    ['--nmae=x', 'unknown flag --nmae (did you mean --name?); leasehold --help lists all'],
    ['--listen-client-url=x', 'unknown flag --listen-client-url (did you mean --listen-client-urls?)'],
    ['--name', '--name needs a value, as in --name=…'],
    ['start', '"start" is not a flag; leasehold takes flags only, see --help'],
    ['grpc-proxy start', 'grpc-proxy is not supported; connect clients directly to the members'],
    ['--name=', '--name: "" is not a valid member name; use letters, digits, - and _'],
    ['--name=a,b --data-dir=d', '--name: "a,b" is not a valid member name'],
    ['--name=a/b', '--name: "a/b" is not a valid member name'],
    ['--listen-client-urls=127.0.0.1:2379', '"127.0.0.1:2379" is not a URL; write it as http://host:port'],
    ['--listen-client-urls=http://127.0.0.1', 'has no port; write it as http://host:port'],
    ['--listen-client-urls=http://:2379', 'has no host; write it as http://host:port'],
    ['--listen-client-urls=http://127.0.0.1:99999', 'has a port above 65535'],
    ['--listen-client-urls=http://127.0.0.1:1/x', 'must not have a path'],
    [
      '--listen-client-urls=https://127.0.0.1:1',
      '--cert-file: is needed for https://127.0.0.1:1; give --cert-file and --key-file',
    ],
    ['--listen-peer-urls=https://127.0.0.1:1', '--peer-cert-file: is needed for https://127.0.0.1:1; give'],
    [
      '--peer-cert-file=x --peer-key-file=x --peer-cert-allowed-cn=a --peer-cert-allowed-hostname=b',
      '--peer-cert-allowed-cn: cannot be combined with --peer-cert-allowed-hostname',
    ],
    ['--listen-client-urls=ftp://127.0.0.1:1', 'has scheme ftp; use http:// or https://'],
    ['--listen-client-urls=unix://', 'has no path; write it as unix:///path/to/socket'],
    [
      `--listen-client-urls=unix:///${'x'.repeat(107)}`,
      'has a path of more than 107 bytes, the limit for a Unix socket',
    ],
    ['--listen-client-urls=unixs:///tmp/x', 'uses TLS on a Unix socket, which is not supported; use unix://'],
    ['--enable-pprof true', '"true" is not a flag; write --enable-pprof=true'],
    ['--listen-client-urls=http://example.com:1', 'has a host name; a listen URL needs an IP address or localhost'],
    ['--listen-client-urls=,', '--listen-client-urls: "" is not a URL'],
    [
      '--listen-client-urls=http://127.0.0.1:2380',
      '--listen-client-urls: http://127.0.0.1:2380 is already used by --listen-peer-urls',
    ],
    ['--insecure-peer-transport --listen-peer-urls=http://0.0.0.0:2379', 'is already used by --listen-peer-urls'],
    ['--listen-metrics-urls=http://[::]:2379', 'is already used by --listen-client-urls; give each its own port'],
    ['--pre-vote=maybe', '--pre-vote: "maybe" is neither true nor false'],
    ['--insecure-peer-transport=maybe', '--insecure-peer-transport: "maybe" is neither true nor false'],
    ['--listen-client-urls=http://0.0.0.0:2379', '--advertise-client-urls: is required, because http://0.0.0.0:2379'],
    [
      '--insecure-peer-transport=maybe --listen-peer-urls=http://10.1.1.1:1',
      '--insecure-peer-transport: "maybe" is neither true nor false',
    ],
    ['--initial-cluster-state=old', '--initial-cluster-state: "old" is not one of new, existing'],
    ['--peer-dial=n9', '--peer-dial: "n9" is not name=http://host:port'],
    ['--peer-dial==http://h:1', '--peer-dial: "=http://h:1" is not name=http://host:port'],
    ['--heartbeat-interval=0', '--heartbeat-interval: "0" is not a whole number from 1 to 10000'],
    ['--heartbeat-interval=1e2', '--heartbeat-interval: "1e2" is not a whole number'],
    [
      '--heartbeat-interval=300',
      '--election-timeout: 1000 ms is less than five heartbeats of 300 ms; use --election-timeout=1500 or more',
    ],
    ['--election-timeout=100 --heartbeat-interval=100', '--election-timeout: 100 ms is less than five heartbeats'],
    ['--election-timeout=60000', '--election-timeout: "60000" is not a whole number from 1 to 50000'],
    ['--quota-backend-bytes=-x', '--quota-backend-bytes: "-x" is not a whole number'],
    ['--max-txn-ops=0', '--max-txn-ops: "0" is not a whole number from 1'],
    ['--max-request-bytes=99999999', '--max-request-bytes: "99999999" is not a whole number from 1024 to 67108864'],
    [
      '--watch-progress-notify-interval=25h',
      '--watch-progress-notify-interval: "25h" is not a duration from 1ms to 1440m; write it as 7s or 500ms',
    ],
    ['--warning-apply-duration=x', '--warning-apply-duration: "x" is not a duration from 1ms to 1440m'],
    ['--request-timeout=5', '--request-timeout: "5" is not a duration from 1ms to 10m; write it as 7s or 500ms'],
    ['--scrub-interval=daily', '--scrub-interval: "daily" is not a duration'],
    ['--log-level=loud', '--log-level: "loud" is not one of debug, info, warn, error, panic, fatal'],
    ['--log-format=xml', '--log-format: "xml" is not one of json, console'],
    ['--cert-file=x', '--key-file: is required with --cert-file'],
    ['--key-file=x', '--cert-file: is required with --key-file'],
    ['--client-cert-auth', '--client-cert-auth: has no effect without a certificate; give --cert-file and --key-file'],
    [
      '--listen-metrics-urls=https://127.0.0.1:1',
      '--listen-metrics-urls: client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url',
    ],
    ['--trusted-ca-file=x', '--trusted-ca-file: has no effect without a certificate'],
    ['--cert-file=x --key-file=x --tls-min-version=TLS1.1', '--tls-min-version: "TLS1.1" is not TLS1.2 or TLS1.3'],
    ['--cert-file=x --key-file=x --cipher-suites=AES', '--cipher-suites: "AES" is not known; write it as TLS_ECDHE_'],
    [
      '--cert-file=x --key-file=x --cipher-suites=TLS_RSA_WITH_AES_128_CBC_SHA --tls-min-version=TLS1.3',
      '--cipher-suites: has no effect on TLS 1.3; leave it out, or allow TLS1.2',
    ],
    ['--auto-tls --self-signed-cert-validity=0', '--self-signed-cert-validity: "0" is not a whole number from 1'],
    ['--config-file=/nowhere/x.yml', '--config-file: /nowhere/x.yml does not exist; specify a YAML configuration file'],
    ['--feature-gates=InitialCorruptCheck', '"InitialCorruptCheck" is not Name=true or Name=false'],
    ['--discovery-token=t', '--discovery-token: needs --discovery-endpoints'],
    ['--discovery-endpoints=h:1', '--discovery-endpoints: needs --discovery-token'],
    ['--discovery-endpoints=https://h:1 --discovery-token=t', 'uses TLS, which is not supported yet; use http://'],
    ['--discovery-endpoints=h --discovery-token=t', '--discovery-endpoints: "h" is not host:port'],
    ['--discovery-user=root', '--discovery-user: discovery supports neither TLS nor authentication'],
    [
      '--discovery-srv=example.com --initial-cluster=a=http://h:1',
      '--discovery-srv: cannot be combined with --initial-cluster',
    ],
    [
      '--discovery=http://x',
      '--discovery: etcd 3.7 has no discovery by URL either; use --discovery-token and --discovery-endpoints',
    ],
  ])('%s', (argv, line) => {
    expect(errorFor(argv.split(' '))).toContain(line);
  });

  it.each<[string, string]>([
    ['--initial-cluster=n1', '--initial-cluster: "n1" is not name=http://host:port'],
    ['--initial-cluster==http://h:1', 'is not name=http://host:port'],
    [
      `--initial-cluster=${three}`,
      '--initial-cluster: does not include this member: --name is default, the list has n1, n2, n3',
    ],
    [
      `--name=n1 --initial-cluster=${three}`,
      'says n1 is at http://127.0.0.1:1001, but this member advertises http://127.0.0.1:2380',
    ],
    ['--name=n1 --initial-cluster=n1=http://127.0.0.1:1001,n2=http://127.0.0.1:2380', 'which is n2; use --name=n2'],
    [
      '--name=a --initial-cluster=a=http://127.0.0.1:2380,a=http://127.0.0.1:2',
      'says a is at http://127.0.0.1:2380,http://127.0.0.1:2, but this member advertises http://127.0.0.1:2380',
    ],
    [
      '--name=a --initial-cluster=a=http://127.0.0.1:2380,b=http://h:0',
      'http://h:0 has port 0, which cannot be dialed',
    ],
    ['--name=a --initial-cluster=a=http://127.0.0.1:2380,b=http://localhost:2380', 'gives a and b the same URL'],
    [
      '--peer-dial=n9=http://127.0.0.1:1',
      '--peer-dial: "n9=http://127.0.0.1:1" does not name a member of --initial-cluster',
    ],
    [
      '--name=a --listen-peer-urls=http://0.0.0.0:2380 --initial-cluster=a=http://h:1,b=http://h:2',
      '--initial-advertise-peer-urls: http://0.0.0.0:2380 is not reachable from other hosts',
    ],
    ["--initial-cluster-token='t'", `"'t'" has a leading or trailing quote; remove it`],
    ['--name="n1"', 'has a leading or trailing quote; remove it'],
    ['--data-dir=a\u001b', 'has a control character; remove it'],
  ])('fails only at bootstrap: %s', (argv, line) => {
    expect(bootstrapErrorFor(argv.split(' '))).toContain(line);
  });

  it('quotes and whitespace are stripped from environment variables', () => {
    const env = {
      ETCD_DATA_DIR: '"d"\r',
      ETCD_NAME: " 'n1' ",
      ETCD_INITIAL_CLUSTER_STATE: '""',
      ETCD_PRE_VOTE: '"true"',
    };
    expect(config([], env)).toMatchObject({
      name: 'n1',
      dataDir: 'd',
      initialClusterState: 'new',
      initialError: undefined,
      warnings: [],
    });
  });

  it('records the source of the initial cluster flags', () => {
    const argv = ['--initial-cluster=a=http://h:1,b=http://h:2'];
    const result = config(argv, { ETCD_INITIAL_CLUSTER_TOKEN: 't' });
    expect([...result.initialFlagSources.values()]).toEqual([
      '--initial-cluster',
      '--initial-cluster-token (from ETCD_INITIAL_CLUSTER_TOKEN)',
    ]);
    expect(result.initialCluster.map(({ name }) => name)).toEqual(['a', 'b']);
  });

  it('an unknown flag exits with 2, and an invalid value with 1', () => {
    expect(readConfig(['--nosuch'], {})).toMatchObject({ exitCode: 2 });
    expect(readConfig(['--log-level=x'], {})).toMatchObject({ exitCode: 1 });
  });

  it('an error names the environment variable that the value came from', () => {
    expect(errorFor([], { ETCD_HEARTBEAT_INTERVAL: 'x' })).toContain(
      '--heartbeat-interval (from ETCD_HEARTBEAT_INTERVAL): "x"',
    );
    expect(errorFor([], { LEASEHOLD_CERT_FILE: 'x' })).toContain(
      '--key-file: is required with --cert-file (from LEASEHOLD_CERT_FILE)',
    );
  });

  it('harmless values of unsupported flags are accepted', () => {
    expect(
      config(
        '--client-cert-auth=false --auth-token=simple --host-whitelist=* --proxy=off --force-new-cluster=false'.split(
          ' ',
        ),
      ).warnings,
    ).toEqual([]);
  });
});

it('warns that a tilde in the data directory is not expanded', () => {
  const { dataDir, warnings } = readConfig(['--data-dir=~/data'], {}).config;
  expect([dataDir, warnings]).toEqual(['~/data', [expect.stringContaining('"~" is not expanded')]]);
});

describe('the gRPC keepalive flags', () => {
  const read = (...flags: string[]) => {
    const { grpcKeepalive, warnings } = config(flags.map((flag) => `--grpc-keepalive-${flag}`));
    return { ...grpcKeepalive, warnings: warnings.filter((line) => line.includes('keepalive')) };
  };

  it('have the defaults and special values of etcd', () => {
    expect(read()).toEqual({ intervalMs: 7_200_000, timeoutMs: 20_000, warnings: [] });
    expect(read('interval=30s', 'timeout=5s', 'min-time=1s')).toEqual({
      intervalMs: 30_000,
      timeoutMs: 5_000,
      warnings: [],
    });
    expect(read('interval=10ms').intervalMs).toBe(1_000);
    for (const flag of ['interval=0', 'timeout=0s', 'interval=-1s']) expect(read(flag).intervalMs).toBe(Infinity);
  });

  it('reject a value that is no duration, and warn that a minimum time is not enforced', () => {
    expect(() => read('interval=often')).toThrow('is not a duration; write it as 30s or 2h');
    expect(read('min-time=1m').warnings).toEqual([
      '--grpc-keepalive-min-time: clients that ping more often are served too',
    ]);
  });
});
