/** Known failures that pass on etcd, each with its reason. Any other failure fails the run. */
import type { Gap } from './verdict.ts';

export const gaps: readonly Gap[] = [
  {
    client: /^etcd-tests/,
    check: /^TestAuthority\/.*unixs:/,
    reason: 'a socket of the same machine has no TLS',
  },
  {
    client: /^etcd-tests/,
    check: /^TestAuthority\//,
    reason: "it reads what Go's HTTP/2 library logs in an etcd",
  },
  {
    client: /^etcd-tests/,
    check: /^TestMemberAdd\/.*StrictReconfigCheck\/NoWaitForQuorum\//,
    reason: 'members are added as soon as a majority answers, and not five seconds later',
  },
  {
    client: /^tls-curl/,
    check: /^stranger v3\/auth\/status/,
    reason: 'it needs no token, so none is looked at',
  },
  {
    client: /^h2spec/,
    check: /^cleartext http2\/3.5 Sends invalid connection preface/,
    reason: 'without the preface, a cleartext connection is HTTP/1.1 and gets status 400 (RFC 9113 §3.3, §3.4)',
  },
];
