/** The dependencies of a service, for tests that call it without a server. */
import { expect } from 'vitest';
import { Admission } from '../../../src/server/api/admission/admission.ts';
import { ResponseHeaders } from '../../../src/server/api/header.ts';
import type { Api } from '../../../src/server/api/method.ts';
import { Metrics } from '../../../src/server/metrics/metrics.ts';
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
