/**
 * The metadata with which a client says that a revoke or a deletion ends what another process holds. A member cannot
 * tell that from an ordinary release, and writes it to the audit log.
 */
export const administrativeKey = 'leasehold-administrative';
export const administrative = { [administrativeKey]: 'true' } as const;

/** As the value of that key, these say that a write of a job's schedule is an operator's, and not an instance's. */
export const jobActs = ['job pause', 'job resume', 'job run', 'unschedule'] as const;
export type JobAct = (typeof jobActs)[number];
