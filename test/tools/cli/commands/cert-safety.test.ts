/**
 * `leasectl cert` writes only certificates that the existing members and clients accept.
 * @module-tag slow
 */
import { X509Certificate } from 'node:crypto';
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import type { KeyPair } from '../../../../src/transport/tls/authority.ts';
import { StagedFiles } from '../../../../src/transport/tls/staged-files.ts';
import { intermediate, issue, root, scratch } from '../../../transport/tls/pki.ts';
import { runLeasectl } from '../run-leasectl.ts';

const { newPath, save } = scratch();
let out = '';
beforeEach(() => {
  out = newPath();
});
const cert = (...argv: string[]) => runLeasectl(['cert', `--out=${out}`, ...argv]);
const read = (name: string) => readFileSync(join(out, name), 'utf8');
const remove = (name: string) => rmSync(join(out, name), { recursive: true });
const contents = () =>
  readdirSync(out, { recursive: true, encoding: 'utf8' }).map((name) => [
    name,
    statSync(join(out, name)).isFile() && read(name),
  ]);

function setCa(name: string, { cert, key }: KeyPair) {
  mkdirSync(join(out, 'authority'), { recursive: true });
  writeFileSync(join(out, `authority/${name}-ca.crt`), cert);
  writeFileSync(join(out, `authority/${name}-ca.key`), key);
}

async function createExpiring() {
  expect((await cert('n1=10.0.0.1')).code).toBe(0);
  for (const name of ['n1/server.crt', 'n1/peer.crt', 'client/client.crt']) {
    writeFileSync(join(out, name), issue('original', root, { days: [-1, 5] }).cert);
  }
}

test.each([
  ['is absent', () => remove('authority'), 'restore the authority folder'],
  ['has no key', () => remove('authority/members-ca.key'), 'members-ca.key is missing'],
  ['has no certificate', () => remove('authority/members-ca.crt'), 'members-ca.crt is missing'],
  ['was replaced', () => setCa('members', root), 'is not the CA that'],
  ['has the wrong key', () => setCa('members', { ...root, key: intermediate.key }), 'does not match the private key'],
  ['is a leaf', () => setCa('members', issue('leaf', root)), 'is not a CA certificate'],
  ['has expired', () => setCa('members', issue('old', undefined, { isCa: true, days: [-9, -1] })), 'has expired'],
  ['is for servers only', () => setCa('members', issue('web', root, { isCa: true, only: 'serverAuth' })), 'clientAuth'],
])('if the CA %s, neither renewing nor adding a member changes a file', async (_, change, message) => {
  await createExpiring();
  change();
  const before = contents();
  for (const argument of ['--renew', 'n2=10.0.0.2']) {
    expect(await cert(argument)).toEqual({ code: 1, out: '', err: expect.stringContaining(message) });
  }
  expect(contents()).toEqual(before);
});

test('a new CA is used once it is trusted, and renewal keeps CA files, common names and file modes', async () => {
  await createExpiring();
  appendFileSync(join(out, 'n1/members-ca.crt'), root.cert);
  setCa('members', intermediate);
  chmodSync(join(out, 'n1/peer.key'), 0o640);
  const kept = () => [read('n1/members-ca.crt'), statSync(join(out, 'n1/peer.key')).mode];
  const before = kept();
  expect(await cert('--renew')).toMatchObject({ code: 0, err: '' });
  expect(kept()).toEqual(before);
  const renewed = new X509Certificate(read('n1/peer.crt'));
  expect([renewed.subject, renewed.issuer]).toEqual(['CN=original', 'O=Example\nCN=intermediate']);
  expect(renewed.verify(new X509Certificate(intermediate.cert).publicKey)).toBe(true);
});

test('a CA that expires before its certificates causes a warning', async () => {
  setCa('clients', issue('short', undefined, { isCa: true, days: [-1, 9] }));
  expect(await cert('--client=app')).toMatchObject({
    code: 0,
    err: expect.stringContaining('clients-ca.crt expires on'),
  });
});

test.each([
  ['n1=10.0.0.1:2379', 'write 10.0.0.1'],
  ['n1=db.example:2379', 'write db.example'],
  ['n1=[fd00::1]:2379', 'write [fd00::1]'],
  ['n1=https://db.example', 'write db.example'],
  ['n1=10.0.0.256', 'is not a host name'],
  ['n1=db..example', 'is not a host name'],
  ['n1=db*.example', 'is not a host name'],
  ['n1=a n1=b', 'given twice'],
  ['--client=Authority', 'cannot name a folder'],
  ['--renew', 'no certificates to renew'],
])('%s is rejected', async (line, message) => {
  expect(await cert(...line.split(' '))).toEqual({ code: 128, out: '', err: expect.stringContaining(message) });
  expect(existsSync(out)).toBe(false);
});

test('a write error leaves the existing files unchanged', () => {
  setCa('clients', root);
  const before = contents();
  const files = new StagedFiles();
  for (const path of [
    join(out, 'authority/clients-ca.crt'),
    join(out, 'n1/peer.crt'),
    join(save(''), 'below-a-file'),
  ]) {
    files.stage(path, 'new');
  }
  expect(() => files.write()).toThrow('cannot write the certificates');
  expect(contents()).toEqual(before);
});
