/** All services of a member in one table, guarded and counted, for a transport. */
import type { Metrics } from '../ops/metrics.ts';
import type { ServiceTable } from '../wire/transport.ts';
import { Admission } from './admission/admission.ts';
import { admitCalls } from './admission/admit-calls.ts';
import { Logins } from './auth/logins.ts';
import { authService } from './auth/service.ts';
import { guardCallers } from './callers.ts';
import { guardClients } from './client-guard.ts';
import { clusterService } from './cluster.ts';
import { electionService } from './election.ts';
import { explainService } from './explain.ts';
import { freezeService } from './freeze.ts';
import { healthService } from './health.ts';
import { instrument } from './instrument.ts';
import { leaseBatchService } from './keep-alive-batches.ts';
import { kvService } from './kv.ts';
import { guardLeader } from './leader-guard.ts';
import { leaseService } from './lease.ts';
import { leaseGrantService } from './lease-grant.ts';
import { leaseListService } from './lease-list.ts';
import { lockService } from './lock.ts';
import { lookService } from './look.ts';
import { maintenanceService } from './maintenance.ts';
import type { Member } from './member.ts';
import { Queues } from './queues.ts';
import { reflectionService } from './reflection.ts';
import { soonestService } from './soonest.ts';
import { guardState } from './state-guard.ts';
import { watchService } from './watch.ts';

export interface ServicesOptions {
  readonly metrics: Metrics;
  /** Called with errors that no row of the table covers; the program logs them and exits. */
  readonly onBug: (error: unknown) => void;
  /** etcd's --watch-progress-notify-interval; 10 minutes by default. */
  readonly progressIntervalMs?: number;
  /** Unanswered keep-alives of one stream; by default the limit of base/limits.ts. */
  readonly keepAlivesPerStream?: number;
  /** Shared by the client ports of a member. */
  readonly logins?: Logins;
  readonly admission?: Admission;
}

export function services(member: Member, { metrics, onBug, ...options }: ServicesOptions): ServiceTable {
  const logins = options.logins ?? new Logins(member);
  const admission = options.admission ?? new Admission(member, metrics.clients);
  const queues = new Queues(member, metrics, admission);
  const ofState: ServiceTable = {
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
    ...guardState(ofState, member),
    ...clusterService(member),
    ...maintenanceService(member, onBug),
    ...lookService(member, metrics),
    ...authService(member, logins),
    ...healthService(member),
  };
  const all = admitCalls({ ...table, ...reflectionService(Object.keys(table)) }, admission);
  const guarded = guardCallers(
    guardClients(guardLeader(all, member), member),
    member,
    logins,
    metrics.access,
    admission,
  );
  return instrument(guarded, metrics, onBug);
}
