/** The metadata in which MemberAdd may name the new member, URL-encoded. etcd's request has no field for that. */
export const memberNameKey = 'leasehold-member-name';
/** A cluster file has no longer names. */
export const memberNameLengthMax = 63;
