/** The dependencies of a service, for tests that call it without a server. */
import { expect } from 'vitest';
import { Admission } from '../../src/api/admission/admission.ts';
import { ResponseHeaders } from '../../src/api/header.ts';
import type { Api } from '../../src/api/method.ts';
import { Metrics } from '../../src/ops/metrics/metrics.ts';
import { FakeMember } from './fake-member.ts';

export function fakeApi(member = new FakeMember(), metrics = new Metrics()): Api {
  const admission = new Admission(member, metrics.clients);
  return {
    member,
    headers: new ResponseHeaders(member),
    admission,
    metrics,
    onBug: (bug) => expect.unreachable(String(bug)),
  };
}
