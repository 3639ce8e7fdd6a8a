/**
 * The checks behind /health, /livez and /readyz (etcd: etcdhttp/health.go). /livez reports whether the process
 * responds, and /readyz whether it should receive requests.
 */

import { NO_MEMBER } from '../../../core/raft/entry.ts';
import { alarmNames } from '../maintenance/alarm.ts';
import type { Member } from '../member.ts';
import { errorText, toRpcError } from '../wire/errors.ts';

/** A read that takes longer has failed, as in etcd. */
const checkTimeoutMs = 5_000;

/** Resolves to the reason for a failure, or to undefined on success. */
type Check = (member: Member) => Promise<string | undefined>;

const linearizableRead: Check = async (member) => {
  if (member.isCutOff) return errorText('noLeader');
  if (member.catchUp.refusal !== undefined) return errorText(member.catchUp.refusal);
  try {
    await member.barrier({ timeoutMs: checkTimeoutMs, signal: AbortSignal.timeout(checkTimeoutMs) });
    // etcd serves nothing before it has published its name and client URLs through Raft, so scripts expect a healthy
    // member's name and URLs in the member list.
    return member.isReady ? undefined : 'local member is not published yet';
  } catch (error) {
    return toRpcError(error, () => {}).message;
  }
};

/** The names and texts match etcd's. */
const checks = {
  data_corruption: async (member) =>
    member.status().alarms.some(({ kind }) => kind === 'corrupt') ? 'alarm activated: CORRUPT' : undefined,
  serializable_read: async (member) => (member.state.revision >= 0 ? undefined : 'no state'),
  linearizable_read: linearizableRead,
  non_learner: async (member) => (member.status().isLearner ? 'local member is learner' : undefined),
} satisfies Record<string, Check>;
export type CheckName = keyof typeof checks;

/** The checks behind each path, in etcd's order. */
export const checksByPath: Readonly<Record<'livez' | 'readyz', readonly CheckName[]>> = {
  livez: ['serializable_read'],
  readyz: ['data_corruption', 'serializable_read', 'linearizable_read', 'non_learner'],
};

export interface CheckReport {
  readonly ok: boolean;
  /** One line per check, as `?verbose` shows it. */
  readonly lines: string;
}

export async function runChecks(member: Member, names: readonly CheckName[]): Promise<CheckReport> {
  const failures = await Promise.all(names.map((name) => checks[name](member)));
  const lines = names.map((name, index) => {
    const failure = failures[index];
    return failure === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${failure}\n`;
  });
  return { ok: failures.every((failure) => failure === undefined), lines: lines.join('') };
}

/** etcd's /health: returns why the member is unhealthy, or an empty string. `exclude` names alarms to ignore. */
export async function checkHealth(member: Member, serializable: boolean, exclude: readonly string[]): Promise<string> {
  const status = member.status();
  // Liveness probes use `serializable`. A restart does not repair a diverged history, and would interrupt the saving of
  // its data.
  if (serializable && status.hasDiverged === true) return '';
  const alarm = status.alarms.map(({ kind }) => alarmNames[kind]).find((name) => !exclude.includes(name));
  if (alarm !== undefined) return `ALARM ${alarm}`;
  if (serializable) return '';
  // A corrupt disk must not fail the `serializable` check above. Liveness probes use that one and would restart the
  // member, whose memory may hold the only intact copy of its data.
  if (status.diskDamage !== undefined && !exclude.includes('DISK_DAMAGED')) return 'DISK_DAMAGED';
  if (status.leader === NO_MEMBER) return 'RAFT NO LEADER';
  const failure = await linearizableRead(member);
  return failure === undefined ? '' : `RANGE ERROR:${failure}`;
}
