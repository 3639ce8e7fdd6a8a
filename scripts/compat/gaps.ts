/** Known failures that pass on etcd, each with its reason. Any other failure fails the run. */
import type { Gap } from './verdict.ts';

export const gaps: readonly Gap[] = [
  {
    client: /^etcd-tests/,
    check: /^TestAuthority\/.*unixs:/,
    reason: 'Unix sockets do not support TLS',
  },
  {
    client: /^etcd-tests/,
    check: /^TestAuthority\//,
    reason: "the test reads the log of Go's HTTP/2 library",
  },
  {
    client: /^etcd-tests/,
    check: /^TestMemberAdd\/.*StrictReconfigCheck\/NoWaitForQuorum\//,
    reason: 'members are added as soon as a majority responds, not five seconds later',
  },
  {
    client: /^tls-curl/,
    check: /^invalid-token v3\/auth\/status/,
    reason: 'the method requires no token, so the token is not checked',
  },
  {
    client: /^h2spec/,
    check: /^cleartext http2\/3.5 Sends invalid connection preface/,
    reason: 'without the preface, a cleartext connection is HTTP/1.1 and gets status 400 (RFC 9113 §3.3, §3.4)',
  },
];
