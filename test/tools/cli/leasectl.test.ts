/**
 * Tests leasectl's output, exit codes and requests against a scripted server. `etcdctl.test.ts` compares it with
 * etcdctl.
 */
import { type AddressInfo, createServer } from 'node:net';
import { resolve as resolvePath } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { toWireRange } from '../../../src/tools/cli/kv-requests.ts';
import { leasectl } from '../../../src/tools/cli/leasectl.ts';
import { formatTable } from '../../../src/tools/cli/output/table.ts';
import { parseRequest } from '../../../src/tools/cli/txn-parser.ts';
import { runLeasectl } from './run-leasectl.ts';
import { noResponse, type Script, ScriptedServer } from './scripted-server.ts';

const header = { cluster_id: '7222109305586615858', member_id: '17767816877210000001', revision: '13', raft_term: '2' };
const kv1 = { key: Buffer.from('k1'), create_revision: 9, mod_revision: 10, version: 2, value: Buffer.from('v2') };
const kv2 = {
  key: Buffer.from('k2'),
  create_revision: 11,
  mod_revision: 13,
  version: 3,
  value: Buffer.from('v3'),
  lease: '6521671879869167647',
};
const id = '6521671879869167647';
const notFound = { code: 5, details: 'etcdserver: requested lease not found' };
const status = {
  header,
  version: '3.4.23',
  dbSize: 20480,
  leader: '17767816877210000001',
  raftIndex: 28,
  raftTerm: 2,
  raftAppliedIndex: 28,
  dbSizeInUse: 16384,
};
const member = {
  ID: '17767816877210000001',
  name: 'e1',
  peerURLs: ['http://127.0.0.1:47380'],
  clientURLs: ['http://127.0.0.1:47379'],
};
const script: Script = {
  LeaseGrant: (request) =>
    request['TTL'] === '9999999999999'
      ? { code: 11, details: 'etcdserver: too large lease TTL' }
      : { header, ID: id, TTL: request['TTL'] },
  LeaseRevoke: (request) => (request['ID'] === id ? { header } : notFound),
  LeaseTimeToLive: (request) => {
    if (request['ID'] !== id) return { header, ID: request['ID'], TTL: -1 };
    return {
      header,
      ID: id,
      TTL: 99,
      grantedTTL: 100,
      ...(request['keys'] === true ? { keys: [Buffer.from('k1'), Buffer.from('k2')] } : {}),
    };
  },
  LeaseLeases: () => ({ header, leases: [{ ID: id }, { ID: '1' }] }),
  LeaseKeepAlive: (request) => ({ header, ID: request['ID'], TTL: request['ID'] === id ? 100 : 0 }),
  Put: (request) => ({ header, ...(request['prev_kv'] === true ? { prev_kv: kv1 } : {}) }),
  Range: (request) =>
    request['limit'] === '1' ? { header, kvs: [kv2], more: true, count: 2 } : { header, kvs: [kv1, kv2], count: 2 },
  DeleteRange: (request) => ({ header, deleted: 1, ...(request['prev_kv'] === true ? { prev_kvs: [kv1] } : {}) }),
  MemberList: () => ({
    header: { ...header, revision: '0' },
    members: [member, { ID: '255', peerURLs: ['http://a:1', 'http://b:2'], isLearner: true }],
  }),
  Status: () => status,
  Compact: () => ({ header }),
  Alarm: () => ({}),
  HashKV: () => ({ header, hash: 4023456789, compact_revision: 1 }),
};

let server: ScriptedServer;
beforeEach(async () => {
  server = await ScriptedServer.start(script);
});
afterEach(() => server.stop());

const run = (...argv: string[]) => runLeasectl(['--endpoints', server.endpoint, ...argv]);
const hexId = '5a81a2057d41781f';
const jsonHeader = '"cluster_id":7222109305586615858,"member_id":17767816877210000001,"revision":13,"raft_term":2';
const fieldsHeader =
  '"ClusterID" : 7222109305586615858\n"MemberID" : 17767816877210000001\n"Revision" : 13\n"RaftTerm" : 2\n';

describe('simple output', () => {
  it.each<[string, string]>([
    ['lease grant 30', `lease ${hexId} granted with TTL(30s)\n`],
    [`lease revoke ${hexId}`, `lease ${hexId} revoked\n`],
    [`lease timetolive ${hexId}`, `lease ${hexId} granted with TTL(100s), remaining(99s)\n`],
    [
      `lease timetolive ${hexId} --keys`,
      `lease ${hexId} granted with TTL(100s), remaining(99s), attached keys([k1 k2])\n`,
    ],
    ['lease timetolive 77', 'lease 0000000000000077 already expired\n'],
    ['lease list', `found 2 leases\n${hexId}\n0000000000000001\n`],
    // The server implements only etcd's RPCs, so these use the fallback.
    ['lease list --wide', `LEASE             EXPIRES    TTL  KEYS\n${hexId}   99.0 s  100 s  k1  k2\n`],
    ['lease list --prefix=k2', `LEASE             EXPIRES    TTL  KEYS\n${hexId}   99.0 s  100 s  k2  and 1 more\n`],
    ['lease list --without-keys', 'LEASE  EXPIRES  TTL  KEYS\n'],
    ['lease list --left-below=99s', 'LEASE  EXPIRES  TTL  KEYS\n'],
    [`lease keep-alive --once ${hexId}`, `lease ${hexId} keepalived with TTL(100)\n`],
    ['lease keep-alive 77', 'lease 0000000000000077 expired or revoked.\n'],
    [`put k1 v1 --lease=${hexId}`, 'OK\n'],
    ['put k1 v2 --prev-kv', 'OK\nk1\nv2\n'],
    ['get k --prefix', 'k1\nv2\nk2\nv3\n'],
    ['get k --prefix --print-value-only', 'v2\nv3\n'],
    ['get k --prefix --hex', '\\x6b\\x31\n\\x76\\x32\n\\x6b\\x32\n\\x76\\x33\n'],
    ['del k1', '1\n'],
    ['del k1 --prev-kv', '1\nk1\nv2\n'],
    ['compaction 12 --physical', 'compacted revision 12\n'],
    ['compaction 12 -w json', 'compacted revision 12\n'],
    [
      'member list',
      'f693f74fd84ada81, started, e1, http://127.0.0.1:47380, http://127.0.0.1:47379, false\nff, unstarted, , http://a:1,http://b:2, , true\n',
    ],
    ['version', 'leasectl version: 0.8.0\nAPI version: 3.7\n'],
  ])('%s', async (line, out) => {
    expect(await run(...line.split(' '))).toEqual({ code: 0, out, err: '' });
  });

  it('endpoint status, health and hashkv name the endpoint', async () => {
    expect(await run('endpoint', 'status')).toEqual({
      code: 0,
      out: `${server.endpoint}, f693f74fd84ada81, 3.4.23, 20 kB, true, false, 2, 28, 28, \n`,
      err: '',
    });
    const health = await run('endpoint', 'health');
    expect(health.err).toBe('');
    expect(health.out).toMatch(/^127\.0\.0\.1:\d+ is healthy: successfully committed proposal: took = [\d.]+ms\n$/);
    expect((await run('endpoint', 'hashkv')).out).toBe(`${server.endpoint}, 4023456789\n`);
  });
});

describe('json output', () => {
  it.each<[string, string]>([
    ['lease grant 30', `{${jsonHeader},"ID":${id},"TTL":30,"Error":""}`],
    [`lease revoke ${hexId}`, `{"header":{${jsonHeader}}}`],
    [`lease timetolive ${hexId}`, `{${jsonHeader},"id":${id},"ttl":99,"granted-ttl":100,"keys":null}`],
    [
      `lease timetolive ${hexId} --keys`,
      `{${jsonHeader},"id":${id},"ttl":99,"granted-ttl":100,"keys":["azE=","azI="]}`,
    ],
    ['lease timetolive 77', `{${jsonHeader},"id":119,"ttl":-1,"granted-ttl":0,"keys":null}`],
    ['lease list', `{${jsonHeader},"leases":[{"id":${id}},{"id":1}]}`],
    [
      'lease list --wide',
      `{"leases":[{"id":"${hexId}","grantedMs":100000,"leftMs":99000,"keyCount":2,"keys":["azE=","azI="]}]}`,
    ],
    [`lease keep-alive --once ${hexId}`, `{${jsonHeader},"ID":${id},"TTL":100}`],
    ['put k v', `{"header":{${jsonHeader}}}`],
    [
      'put k v --prev-kv',
      `{"header":{${jsonHeader}},"prev_kv":{"key":"azE=","create_revision":9,"mod_revision":10,"version":2,"value":"djI="}}`,
    ],
    [
      'get k --limit=1',
      `{"header":{${jsonHeader}},"kvs":[{"key":"azI=","create_revision":11,"mod_revision":13,"version":3,"value":"djM=","lease":${id}}],"more":true,"count":2}`,
    ],
    ['del k', `{"header":{${jsonHeader}},"deleted":1}`],
    [
      'member list',
      '{"header":{"cluster_id":7222109305586615858,"member_id":17767816877210000001,"raft_term":2},"members":[{"ID":17767816877210000001,"name":"e1","peerURLs":["http://127.0.0.1:47380"],"clientURLs":["http://127.0.0.1:47379"]},{"ID":255,"peerURLs":["http://a:1","http://b:2"],"isLearner":true}]}',
    ],
  ])('%s', async (line, out) => {
    expect(await run('-w', 'json', ...line.split(' '))).toEqual({ code: 0, out: `${out}\n`, err: '' });
  });

  it('endpoint status and health', async () => {
    expect((await run('-w=json', 'endpoint', 'status')).out).toBe(
      `[{"Endpoint":"${server.endpoint}","Status":{"header":{${jsonHeader}},"version":"3.4.23","dbSize":20480,"leader":17767816877210000001,"raftIndex":28,"raftTerm":2,"raftAppliedIndex":28,"dbSizeInUse":16384}}]\n`,
    );
    expect((await run('-w=json', 'endpoint', 'health')).out).toMatch(
      /^\[\{"endpoint":"127\.0\.0\.1:\d+","health":true,"took":"[\d.]+ms"\}\]\n$/,
    );
  });
});

describe('fields output', () => {
  it('prints a negative lease ID in hexadecimal as Go does', async () => {
    const argv = ['--endpoints', server.endpoint, '-w', 'fields', '--hex', 'lease', 'timetolive', '--', '-5'];
    expect((await runLeasectl(argv)).out).toContain('"ID" : -000000000000005\n');
  });
  it.each<[string, string]>([
    ['lease grant 30', `${fieldsHeader}"ID" : ${id}\n"TTL" : 30\n`],
    [
      `lease timetolive ${hexId} --keys`,
      `${fieldsHeader}"ID" : ${id}\n"TTL" : 99\n"GrantedTTL" : 100\n"Key" : "k1"\n"Key" : "k2"\n`,
    ],
    ['lease list', `${fieldsHeader}"ID" : ${id}\n"ID" : 1\n`],
    [
      'lease list --wide',
      `"ID" : ${id}\n"GrantedMs" : 100000\n"LeftMs" : 99000\n"KeyCount" : 2\n"Key" : "k1"\n"Key" : "k2"\n\n`,
    ],
    [
      'get k --limit=1',
      `${fieldsHeader}"Key" : "k2"\n"CreateRevision" : 11\n"ModRevision" : 13\n"Version" : 3\n"Value" : "v3"\n"Lease" : ${id}\n"More" : true\n"Count" : 2\n`,
    ],
    [
      'del k --prev-kv',
      `${fieldsHeader}"Deleted" : 1\n"PrevKey" : "k1"\n"PrevCreateRevision" : 9\n"PrevModRevision" : 10\n"PrevVersion" : 2\n"PrevValue" : "v2"\n"PrevLease" : 0\n`,
    ],
  ])('%s', async (line, out) => {
    expect(await run('-w', 'fields', ...line.split(' '))).toEqual({ code: 0, out, err: '' });
  });
});

describe('table output', () => {
  it('draws as tablewriter does', () => {
    const rows = [
      ['127.0.0.1:47379', 'true', '4.267816ms', ''],
      ['127.0.0.1:1', 'false', '5.002859387s', 'context deadline exceeded'],
    ];
    expect(formatTable(['ENDPOINT', 'HEALTH', 'TOOK', 'ERROR'], rows)).toBe(
      `+-----------------+--------+--------------+---------------------------+
|    ENDPOINT     | HEALTH |     TOOK     |           ERROR           |
+-----------------+--------+--------------+---------------------------+
| 127.0.0.1:47379 |   true |   4.267816ms |                           |
|     127.0.0.1:1 |  false | 5.002859387s | context deadline exceeded |
+-----------------+--------+--------------+---------------------------+
`,
    );
  });

  it('wraps a long cell at words', () => {
    const drawn = formatTable(['A'], [['one two three four five six seven eight nine ten']]).split('\n');
    expect(drawn.slice(3, -2).map((line) => line.slice(2, -2).trim())).toEqual([
      'one two three four five six',
      'seven eight nine ten',
    ]);
  });

  it('rejects non-tabular commands before sending a request', async () => {
    for (const line of [
      `lease revoke ${hexId}`,
      'put k v',
      'get k',
      'del k',
      'lease list',
      `lease keep-alive --once ${hexId}`,
    ]) {
      expect(await run('-w', 'table', ...line.split(' '))).toEqual({
        code: 4,
        out: '',
        err: 'Error: table not supported as output format\n',
      });
    }
    expect(server.requests).toEqual([]);
  });
});

describe('errors', () => {
  it.each<[string, number, string]>([
    ['lease grant', 128, 'lease grant command needs TTL argument'],
    ['lease grant abc', 128, 'bad TTL (strconv.ParseInt: parsing "abc": invalid syntax)'],
    ['lease grant 9999999999999', 1, 'failed to grant lease (etcdserver: too large lease TTL)'],
    ['lease revoke', 128, 'lease revoke command needs 1 argument'],
    ['lease revoke zz', 128, 'bad lease ID arg (strconv.ParseInt: parsing "zz": invalid syntax), expecting ID in Hex'],
    ['lease revoke 12345', 1, 'failed to revoke lease (etcdserver: requested lease not found)'],
    ['lease timetolive', 128, 'lease timetolive command needs lease ID as argument'],
    ['lease keep-alive', 128, 'lease keep-alive command needs lease ID as argument'],
    ['lease keep-alive --once 77', 2, 'etcdserver: requested lease not found'],
    ['put', 128, 'put command needs 1 argument and input from stdin or 2 arguments'],
    ['put k', 128, 'put command needs 1 argument and input from stdin or 2 arguments'],
    ['put k v --lease=zz', 128, 'bad lease ID (strconv.ParseInt: parsing "zz": invalid syntax), expecting ID in Hex'],
    ['put k v --ignore-value', 128, "put command needs only 1 argument when 'ignore-value' is set"],
    ['get', 128, 'get command needs one argument as key and an optional argument as range_end'],
    ['get a --prefix --from-key', 128, '`--prefix` and `--from-key` cannot be set at the same time, choose one'],
    ['get a b --prefix', 128, 'too many arguments, only accept one argument when `--prefix` or `--from-key` is set'],
    ['get a --print-value-only -w json', 128, 'print-value-only is only for `--write-out=simple`'],
    ['get a --sort-by=foo', 4, 'bad sort target foo'],
    ['get a --order=foo', 4, 'bad sort order foo'],
    ['get a --consistency=foo', 4, 'unknown consistency flag "foo"'],
    ['del', 128, 'del command needs one argument as key and an optional argument as range_end'],
    ['del a b', 128, 'two arguments mean every key between them; add --range for that, or delete each key by itself'],
    ['del a b c', 128, 'del command needs one argument as key and an optional argument as range_end'],
    ['compaction', 128, 'compaction command needs 1 argument'],
    ['compaction 1 2', 128, 'compaction command needs 1 argument'],
    ['compaction x', 1, 'strconv.ParseInt: parsing "x": invalid syntax'],
    ['-w bad get a', 4, 'unsupported output format'],
    ['nosuch', 1, 'unknown command "nosuch" for "leasectl"\nRun \'leasectl --help\' for usage.'],
    [
      'lease grnt 5',
      1,
      'unknown command "lease grnt" for "leasectl" (did you mean "lease grant"?)\nRun \'leasectl --help\' for usage.',
    ],
    ['get a --nosuch', 1, 'unknown flag: --nosuch'],
    ['get a --prefx', 1, 'unknown flag: --prefx (did you mean --prefix?)'],
    ['put k v --keys-only', 1, 'unknown flag: --keys-only'],
    ['get a --limit', 1, 'flag needs an argument: --limit'],
    ['get a --limit=x', 1, 'invalid argument "x" for "--limit" flag: strconv.ParseInt: parsing "x": invalid syntax'],
    [
      'get a --command-timeout=5',
      1,
      'invalid argument "5" for "--command-timeout" flag: use a duration such as 5s or 300ms',
    ],
    ['get a --cacert=/none', 128, `--cacert: ENOENT: no such file or directory, open '${resolvePath('/none')}'`],
    [
      'get a --prefix --count-only --keys-only',
      128,
      '`--keys-only` and `--count-only` cannot be set at the same time, choose one',
    ],
    ['get a --cert=/dev/null', 128, '--cert and --key must be given together'],
  ])('%s', async (line, code, message) => {
    expect(await run(...line.split(' '))).toEqual({ code, out: '', err: `Error: ${message}\n` });
  });

  it('del in a txn needs --range too', async () => {
    await expect(parseRequest('del a b')).rejects.toThrow('add --range');
    const range = { key: Buffer.from('a'), rangeEnd: Buffer.from('b') };
    expect(await parseRequest('del a b --range')).toMatchObject({ requestDeleteRange: range });
  });

  it.each([
    ['ftp://h:1', 128, 'endpoint "ftp://h:1" has the unknown scheme ftp; use http or https'],
    ['h', 128, 'endpoint "h" is missing a port or host; use the form h:2379'],
    [' , ', 2, 'etcdclient: no available endpoints'],
    ['', 2, 'etcdclient: no available endpoints'],
  ])('endpoint %j', async (endpoint, code, message) => {
    expect(await runLeasectl(['--endpoints', endpoint, 'get', 'a'])).toEqual({
      code,
      out: '',
      err: `Error: ${message}\n`,
    });
  });

  it('an unreachable member causes etcdctl’s timeout message, with the reason', async () => {
    const dead = ['--endpoints=127.0.0.1:1', '--command-timeout=300ms'];
    expect(await runLeasectl([...dead, 'get', 'a'])).toEqual({
      code: 1,
      out: '',
      err: 'no connection to 127.0.0.1:1: connect ECONNREFUSED 127.0.0.1:1\nError: context deadline exceeded\n',
    });
    expect(await runLeasectl([...dead, 'endpoint', 'status'])).toEqual({
      code: 1,
      out: '',
      err: 'Failed to get the status of endpoint 127.0.0.1:1 (context deadline exceeded)\n',
    });
    const mixed = await runLeasectl([
      `--endpoints=127.0.0.1:1,${server.endpoint}`,
      '--command-timeout=1s',
      'endpoint',
      'health',
      '-w',
      'json',
    ]);
    expect(mixed.code).toBe(1);
    expect(mixed.err).toBe('Error: unhealthy cluster\n');
    expect(mixed.out).toMatch(
      /^\[\{"endpoint":"[^"]+","health":true,"took":"[^"]+"\},\{"endpoint":"127\.0\.0\.1:1","health":false,"took":"[^"]+","error":"context deadline exceeded"\}\]\n$/,
    );
  });

  it('one dead endpoint among several does not matter', async () => {
    expect(await runLeasectl([`--endpoints=127.0.0.1:1,${server.endpoint}`, 'lease', 'grant', '5'])).toMatchObject({
      code: 0,
    });
  });

  it('fails over from an unavailable member, but does not retry a write that may have been applied', {
    tags: ['slow'],
  }, async () => {
    const received: string[] = [];
    const unavailable = (method: string, details: string) => () => {
      received.push(method);
      return { code: 14, details };
    };
    const unavailableServer = await ScriptedServer.start({
      Range: unavailable('get', 'etcdserver: no leader'),
      Put: unavailable('put', 'etcdserver: request timed out'),
    });
    const only = await runLeasectl([
      `--endpoints=${unavailableServer.endpoint}`,
      '--command-timeout=300ms',
      'get',
      'a',
    ]);
    expect(only).toEqual({ code: 1, out: '', err: 'Error: etcdserver: no leader\n' });
    // Either endpoint may be tried first.
    for (let i = 0; i < 5; i++) {
      expect(
        (await runLeasectl([`--endpoints=${unavailableServer.endpoint},${server.endpoint}`, 'get', 'a'])).code,
      ).toBe(0);
    }
    received.length = 0;
    const write = await runLeasectl([`--endpoints=${unavailableServer.endpoint}`, 'put', 'a', 'b']);
    expect([write.err, received]).toEqual(['Error: etcdserver: request timed out\n', ['put']]);
    unavailableServer.stop();
  });
});

describe('requests', () => {
  const sent = async (line: readonly string[], input = '') => {
    await runLeasectl(['--endpoints', server.endpoint, ...line], {}, input);
    return server.requests.at(-1)?.request;
  };
  it('ranges', async () => {
    expect(await sent(['get', 'ab', '--prefix'])).toMatchObject({
      key: Buffer.from('ab'),
      range_end: Buffer.from('ac'),
    });
    expect(await sent(['get', '', '--prefix'])).toMatchObject({ key: Buffer.of(0), range_end: Buffer.of(0) });
    expect(await sent(['get', 'a', '--from-key'])).toMatchObject({ key: Buffer.from('a'), range_end: Buffer.of(0) });
    expect(await sent(['del', 'a', 'c', '--range', '--with-locks'])).toMatchObject({
      key: Buffer.from('a'),
      range_end: Buffer.from('c'),
    });
    expect(await sent(['compaction', '9', '--physical'])).toEqual({ revision: '9', physical: true });
    expect(toWireRange({ prefix: Buffer.of(1, 0xff, 0xff) }).rangeEnd).toEqual(Uint8Array.of(2));
    expect(toWireRange({ prefix: Buffer.of(0xff) }).rangeEnd).toEqual(Uint8Array.of(0));
  });
  it('options of get', async () => {
    const request = await sent(
      'get a --rev=7 --limit=3 --order=descend --sort-by=modify --consistency=s --keys-only --min-mod-rev=2'.split(' '),
    );
    expect(request).toMatchObject({
      revision: '7',
      limit: '3',
      sort_order: 'DESCEND',
      sort_target: 'MOD',
      serializable: true,
      keys_only: true,
      min_mod_revision: '2',
    });
  });
  it('values from the argument, from standard input, or none', async () => {
    expect(await sent(['put', '--', '-k', '-v'])).toMatchObject({ key: Buffer.from('-k'), value: Buffer.from('-v') });
    expect(await sent(['put', 'k'], 'from stdin\n')).toMatchObject({ value: Buffer.from('from stdin\n') });
    expect(await sent(['put', 'k', '--ignore-value', '--ignore-lease'])).toMatchObject({
      ignore_value: true,
      ignore_lease: true,
    });
    expect(await sent(['put', 'k', 'v', '--lease=-1'])).toMatchObject({ lease: '-1' });
  });
});

describe('environment', () => {
  it('LEASECTL_ overrides ETCDCTL_, and flags override both', async () => {
    const env = {
      ETCDCTL_ENDPOINTS: '127.0.0.1:1',
      LEASECTL_ENDPOINTS: server.endpoint,
      ETCDCTL_WRITE_OUT: 'json',
      ETCDCTL_API: '3',
    };
    expect((await runLeasectl(['lease', 'grant', '5'], env)).out).toContain('"TTL":5');
    expect((await runLeasectl(['lease', 'grant', '5', '-w', 'simple'], env)).out).toContain('granted with TTL(5s)');
    expect((await runLeasectl(['get', 'a'], { ...env, ETCDCTL_CACERT: '/x' })).err).toContain(
      `--cacert: ENOENT: no such file or directory, open '${resolvePath('/x')}'`,
    );
  });
});

describe('keep-alive', () => {
  it('continues until the lease is gone', async () => {
    let responses = 0;
    const short = await ScriptedServer.start({
      LeaseKeepAlive: (request) => ({ header, ID: request['ID'], TTL: ++responses > 2 ? 0 : 1 }),
    });
    expect(await runLeasectl(['--endpoints', short.endpoint, 'lease', 'keep-alive', '5'])).toEqual({
      code: 0,
      out: `${'lease 0000000000000005 keepalived with TTL(1)\n'.repeat(2)}lease 0000000000000005 expired or revoked.\n`,
      err: '',
    });
    short.stop();
  });

  it('fails over from an unresponsive member, and fails only after a TTL without renewal', {
    tags: ['slow'],
  }, async () => {
    let silent = false;
    const second = await ScriptedServer.start({
      LeaseKeepAlive: (request) => {
        setTimeout(() => second.stop(), 100);
        return { header, ID: request['ID'], TTL: 2 };
      },
    });
    const first = await ScriptedServer.start({
      LeaseKeepAlive: (request) => {
        if (silent) return noResponse;
        silent = true;
        return { header, ID: request['ID'], TTL: 3 };
      },
    });
    const endpoints = `${first.endpoint},${second.endpoint}`;
    const result = await runLeasectl(['--command-timeout=1s', `--endpoints=${endpoints}`, 'lease', 'keep-alive', '5']);
    // Either endpoint may be tried first.
    expect(result.out.trimEnd().split('\n').sort()).toEqual([
      'lease 0000000000000005 keepalived with TTL(2)',
      'lease 0000000000000005 keepalived with TTL(3)',
    ]);
    expect(result.code).toBe(2);
    expect(result.err).toMatch(/^Error: /);
    first.stop();
  });

  it('exits with 5 immediately when interrupted', async () => {
    const interrupt = new AbortController();
    const slow = await ScriptedServer.start({
      LeaseKeepAlive: (request) => {
        setImmediate(() => interrupt.abort());
        return { header, ID: request['ID'], TTL: 9_000_000 };
      },
    });
    const result = await runLeasectl(
      ['--endpoints', slow.endpoint, 'lease', 'keep-alive', '5'],
      {},
      '',
      interrupt.signal,
    );
    expect({ code: result.code, err: result.err }).toEqual({ code: 5, err: '' });
    slow.stop();
  });
});

it('any command exits with 5 immediately on Ctrl-C', async () => {
  const interrupt = new AbortController();
  const silent = createServer();
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
  const { port } = silent.address() as AddressInfo;
  const argv = [`--endpoints=127.0.0.1:${port}`, '--command-timeout=1h', 'get', 'a'];
  const pending = runLeasectl(argv, {}, '', interrupt.signal);
  interrupt.abort();
  expect((await pending).code).toBe(5);
  silent.close();
});

describe('help', () => {
  it('describes all commands, a family or one command', async () => {
    const first = (await runLeasectl([])).out;
    expect(first).toMatch(/^ {2}lease {2}grant, keep-alive, /m);
    expect((await runLeasectl(['help'])).out).toBe(first);
    const family = (await runLeasectl(['lease'])).out;
    expect(family).toContain('lease keep-alive');
    expect(family).not.toContain('endpoint');
    const one = (await runLeasectl(['get', '--help'])).out;
    expect((await runLeasectl(['help', 'get'])).out).toBe(one);
    for (const text of ['leasectl get <key> [range_end] [flags]', '--sort-by TEXT', 'Examples']) {
      expect(one).toContain(text);
    }
    expect((await runLeasectl(['options'])).out).toContain('--keepalive-time TIME');
  });

  it('has colours on a terminal only', async () => {
    const out: string[] = [];
    const host = {
      sink: { out: (text: string | Uint8Array) => void out.push(String(text)), err: () => {} },
      interrupted: new AbortController().signal,
      input: async () => Buffer.alloc(0),
      terminals: { out: true, err: true },
    };
    for (const env of [{}, { NO_COLOR: '1' }, { TERM: 'dumb' }]) await leasectl(['options'], { ...host, env });
    expect(out.map((text) => text.includes('\u001b['))).toEqual([true, false, false]);
    out.length = 0;
    await leasectl(['options'], { ...host, env: { NO_COLOR: '1' }, columns: 80 });
    for (const line of out.join('').split('\n').slice(0, 20)) expect(line.length).toBeLessThanOrEqual(80);
  });
});

describe('abbreviations', () => {
  it.each([
    ['compact 12', 'compacted revision 12\n'],
    ['member li -wsimple', /^f693f74fd84ada81, started, e1, /],
    ['mem l', /^f693f74fd84ada81, started, e1, /],
    ['endpoint stat -w=json', /^\[\{"Endpoint":/],
    ['le gr 30 -w simple', `lease ${hexId} granted with TTL(30s)\n`],
  ])('%s', async (line, out) => {
    const result = await run(...line.split(' '));
    expect([result.code, result.err]).toEqual([0, '']);
    if (typeof out === 'string') expect(result.out).toBe(out);
    else expect(result.out).toMatch(out);
  });

  it('rejects an ambiguous prefix', async () => {
    expect((await run('e')).err).toContain('unknown command "e" for "leasectl" (elect or endpoint?)');
  });
});

it('an empty environment variable counts as unset', async () => {
  const names = ['COMMAND_TIMEOUT', 'DIAL_TIMEOUT', 'WRITE_OUT', 'HEX', 'INSECURE_TRANSPORT', 'CACERT', 'USER'];
  const empty = Object.fromEntries(names.map((name) => [`ETCDCTL_${name}`, '']));
  const env = { ...empty, LEASECTL_ENDPOINTS: '', ETCDCTL_ENDPOINTS: server.endpoint };
  expect(await runLeasectl(['get', 'a'], env)).toEqual({ code: 0, out: 'k1\nv2\nk2\nv3\n', err: '' });
});

it("uses the library's variable for endpoints, unless something else names a cluster", async () => {
  const get = (env) => runLeasectl(['get', 'a', '--command-timeout=2s'], env);
  expect(await get({ LEASEHOLD_ENDPOINTS: server.endpoint })).toMatchObject({ code: 0 });
  expect(await get({ LEASEHOLD_ENDPOINTS: 'no such', ETCDCTL_ENDPOINTS: server.endpoint })).toMatchObject({ code: 0 });
  const withFile = await get({ LEASEHOLD_ENDPOINTS: 'no such', LEASEHOLD_CLUSTER_FILE: 'missing.json' });
  expect(withFile.err).toContain('missing.json');
});

it("a temporary cluster's endpoints precede all other variables, but not the flags", async () => {
  const env = { LEASEHOLD_TEMPORARY_ENDPOINTS: server.endpoint, LEASEHOLD_CLUSTER_FILE: 'missing.json' };
  expect(await runLeasectl(['get', 'a'], env)).toMatchObject({ code: 0 });
  expect((await runLeasectl(['get', 'a', '--endpoints=no such'], env)).err).toContain('no such');
  expect((await runLeasectl(['get', 'a', '--cluster-file=named.json'], env)).err).toContain('named.json');
});

it('completes commands, flags and flag values', async () => {
  const next = async (...words: string[]) =>
    (await runLeasectl(['__complete', ...words])).out.split('\n').map((line) => line.split('\t')[0]);
  expect(await next('le')).toEqual(['lease', '']);
  expect(await next('lease', 'g')).toEqual(['grant', '']);
  expect(await next('get', '--cou')).toEqual(['--count-only', '']);
  expect(await next('get', 'a', '-w', 'j')).toEqual(['json', '']);
  expect(await next('get', '--write-out=f')).toEqual(['--write-out=fields', '']);
});
