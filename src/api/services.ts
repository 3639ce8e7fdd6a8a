/**
 * The entry point of the client API: builds the table of RPC methods that the gRPC server and the JSON gateway serve.
 *
 * A request passes through metrics (`instrument`), authentication (`guardAuth`), the client and leader guards, admission control
 * (`admitCalls`) and, for keys and leases, the state guard. Its handler then decodes it and calls the `Member`. For example, LeaseGrant in
 * `leaseService` proposes a command with `writeFor` and encodes the result once the command is applied.
 */
import type { Metrics } from '../ops/metrics/metrics.ts';
import { Admission } from './admission/admission.ts';
import { admitCalls } from './admission/interceptor.ts';
import { Logins } from './auth/logins.ts';
import { authService } from './auth/service.ts';
import { lookService } from './cluster/look.ts';
import { clusterService } from './cluster/service.ts';
import { healthService } from './health.ts';
import { guardAuth } from './interceptors/auth.ts';
import { guardClients, guardLeader, guardState } from './interceptors/guards.ts';
import { instrument } from './interceptors/metrics.ts';
import { kvService } from './kv/service.ts';
import { explainService } from './lease/explain.ts';
import { freezeService } from './lease/freeze.ts';
import { leaseBatchService } from './lease/keep-alive-formats.ts';
import { leaseListService } from './lease/list.ts';
import { leaseGrantService, leaseService } from './lease/service.ts';
import { soonestService } from './lease/soonest.ts';
import { electionService } from './lock/election-service.ts';
import { lockService } from './lock/lock-service.ts';
import { LockQueues } from './lock/queues.ts';
import { maintenanceService } from './maintenance/service.ts';
import type { Member } from './member.ts';
import { reflectionService } from './reflection.ts';
import { watchService } from './watch/service.ts';
import type { ServiceTable } from './wire/transport.ts';

export interface ServicesOptions {
  readonly metrics: Metrics;
  /** Called with unexpected errors. The server logs them and exits. */
  readonly onBug: (error: unknown) => void;
  /** etcd's --watch-progress-notify-interval; 10 minutes by default. */
  readonly progressIntervalMs?: number;
  /** Limit on the pending keep-alives of one stream; `keepAlivesPerStreamMax` by default. */
  readonly keepAlivesPerStream?: number;
  /** Shared by the client ports of a member. */
  readonly logins?: Logins;
  readonly admission?: Admission;
}

export function createServices(member: Member, { metrics, onBug, ...options }: ServicesOptions): ServiceTable {
  const logins = options.logins ?? new Logins(member);
  const admission = options.admission ?? new Admission(member, metrics.clients);
  const queues = new LockQueues(member, metrics, admission);
  const stateServices: ServiceTable = {
    ...kvService(member, admission, onBug),
    ...watchService(member, admission, metrics, onBug, options.progressIntervalMs),
    ...leaseService(member, metrics, admission, options.keepAlivesPerStream),
    ...leaseBatchService(member, metrics, admission, options.keepAlivesPerStream),
    ...leaseGrantService(member, metrics),
    ...freezeService(member),
    ...soonestService(member, admission),
    ...leaseListService(member, admission),
    ...explainService(member),
    ...lockService(member, queues),
    ...electionService(member, admission, queues),
  };
  const table: ServiceTable = {
    ...guardState(stateServices, member),
    ...clusterService(member),
    ...maintenanceService(member, onBug),
    ...lookService(member, metrics),
    ...authService(member, logins),
    ...healthService(member),
  };
  const all = admitCalls({ ...table, ...reflectionService(Object.keys(table)) }, admission);
  const guarded = guardAuth(guardClients(guardLeader(all, member), member), member, logins, metrics.access, admission);
  return instrument(guarded, metrics, onBug);
}
