/**
 * The entry point of the client API: builds the table of RPC methods that the gRPC server and the JSON gateway serve.
 *
 * A request passes through the interceptors listed in `createServices`, which count, delay or reject it, but never
 * change it. Its handler then decodes it and calls the `Member`. To follow a LeaseGrant, continue in
 * server/api/lease/service.ts.
 */

import type { Method, ServiceTable } from '../../transport/rpc/service.ts';
import type { Metrics } from '../metrics/metrics.ts';
import { Admission } from './admission/admission.ts';
import { admitMethod } from './admission/interceptor.ts';
import { auditActs } from './audit/interceptor.ts';
import { AuditLog } from './audit/log.ts';
import { Logins } from './auth/logins.ts';
import { authService } from './auth/service.ts';
import { batchService } from './batch/service.ts';
import { lookService } from './cluster/look.ts';
import { recoveryService } from './cluster/recovery.ts';
import { clusterService } from './cluster/service.ts';
import { ResponseHeaders } from './header.ts';
import { healthService } from './health.ts';
import { checkAuth } from './interceptors/auth.ts';
import { checkCatchUp } from './interceptors/catch-up.ts';
import { checkClients } from './interceptors/clients.ts';
import { checkLeader } from './interceptors/leader.ts';
import { instrument } from './interceptors/metrics.ts';
import { awaitRecovery } from './interceptors/recovery-wait.ts';
import { checkState } from './interceptors/state.ts';
import { kvService } from './kv/service.ts';
import { explainService } from './lease/explain.ts';
import { leaseListService } from './lease/list.ts';
import { leaseService } from './lease/service.ts';
import { soonestService } from './lease/soonest.ts';
import { holdTimesService } from './lock/hold-times.ts';
import { httpLockService } from './lock/http/service.ts';
import { LockQueues } from './lock/queues.ts';
import { electionService, lockService } from './lock/service.ts';
import { maintenanceService } from './maintenance/service.ts';
import type { Member } from './member.ts';
import type { Api, Interceptor } from './method.ts';
import { reflectionService } from './reflection.ts';
import { watchService } from './watch/service.ts';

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
  readonly audit?: AuditLog;
}

export function createServices(member: Member, { metrics, onBug, ...options }: ServicesOptions): ServiceTable {
  const logins = options.logins ?? new Logins(member);
  const admission = options.admission ?? new Admission(member, metrics.clients);
  const audit = options.audit ?? new AuditLog(undefined, () => 0);
  const api: Api = { member, headers: new ResponseHeaders(member), admission, metrics, audit, onBug };
  const queues = new LockQueues(api);
  const stateMethods: ServiceTable = {
    ...kvService(api),
    ...watchService(api, options.progressIntervalMs),
    ...leaseService(api, options.keepAlivesPerStream),
    ...soonestService(api),
    ...leaseListService(api),
    ...explainService(api),
    ...lockService(api, queues),
    ...httpLockService(api, queues),
    ...holdTimesService(api),
    ...electionService(api, queues),
  };
  const methods: ServiceTable = {
    ...stateMethods,
    ...clusterService(api),
    ...maintenanceService(api),
    ...lookService(api),
    ...recoveryService(api),
    ...authService(api, logins),
    ...healthService(api),
  };
  const stateCheck = checkState(member);
  // In the order in which a request passes them, after `instrument` has counted it.
  const interceptors: readonly Interceptor[] = [
    // Repeats or explains a request that the wait after a recovery has rejected.
    awaitRecovery(api),
    // Delays an RPC, or sends it to another member, while this one catches up with the leader.
    checkCatchUp(api),
    // Sets `ctx.caller`, if authentication is enabled.
    checkAuth(api, logins),
    // Rejects an invalid client version, and most RPCs on a learner.
    checkClients(member),
    // Rejects an RPC that requires a leader (`hasleader`) while there is none.
    checkLeader(member),
    // Under overload, queues writes fairly by client.
    (method, name) => admitMethod(method, name, admission),
    // Rejects access to keys and leases while this member's state is corrupt or missing.
    (method, name) => (name in stateMethods ? stateCheck(method, name) : method),
    // Logs administrative acts.
    auditActs(api),
  ];
  // The calls in a batch pass the interceptors, and the batch itself does not.
  const batchMethods = batchService(api, () => served);
  const reflectionMethods = reflectionService(Object.keys({ ...methods, ...batchMethods }));
  const table: Record<string, Method> = { ...batchMethods };
  for (const [name, method] of Object.entries({ ...methods, ...reflectionMethods })) {
    table[name] = interceptors.reduceRight((inner, intercept) => intercept(inner, name), method);
  }
  const served: ServiceTable = instrument(table, api);
  return served;
}
