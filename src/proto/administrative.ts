/**
 * The metadata with which a client says that a revoke or a deletion ends what another process holds. A member cannot
 * tell that from an ordinary release, and writes it to the audit log.
 */
export const administrativeKey = 'leasehold-administrative';
export const administrative = { [administrativeKey]: 'true' } as const;
