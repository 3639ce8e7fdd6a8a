/** Planted bugs in user authorization and peer authentication. */
import { edit, type Mutant } from '../mutant.ts';

const authorizer = 'src/core/state/auth/authorizer.ts';

export const authMutants: readonly Mutant[] = [
  {
    id: 'U1',
    what: 'the failure branch of a txn is not authorized',
    edits: [
      edit(
        authorizer,
        '        for (const branch of [op.success, op.failure]) {\n',
        '        for (const branch of [op.success]) {\n',
      ),
    ],
    caughtBy: ['A1'],
    searches: ['scenario:auth-model', 'sim:users'],
  },
  {
    id: 'U2',
    what: 'a delete returns previous values without read permission',
    edits: [edit(authorizer, ' && (!op.prevKv || this.#mayRead(user, op));', ';')],
    caughtBy: ['A1'],
    searches: ['scenario:auth-model', 'sim:users'],
  },
  {
    id: 'U3',
    what: 'a key may be attached to a lease with keys of others',
    edits: [
      edit(
        authorizer,
        'return lease === NO_LEASE || (yield* this.#coversLease(this.#users.effectivePermissions(user).write, lease));',
        'return lease >= NO_LEASE || lease < NO_LEASE;',
      ),
    ],
    caughtBy: ['A1'],
    searches: ['scenario:auth-model', 'sim:users'],
  },
  {
    id: 'U4',
    what: 'credentials stay valid after a password change',
    edits: [
      edit(
        authorizer,
        "return user?.since === caller.since ? user : 'authOldRevision';",
        "return user !== undefined && user.since >= caller.since ? user : 'authOldRevision';",
      ),
    ],
    caughtBy: ['A1'],
    searches: ['scenario:auth-model', 'sim:users'],
  },
  {
    id: 'U5',
    what: 'only the first key of a range is authorized',
    edits: [
      edit('src/core/store/mvcc/intervals.ts', 'return to !== undefined && to <= range.to;', 'return from < range.to;'),
    ],
    caughtBy: ['A1'],
    searches: ['scenario:auth-model', 'sim:users'],
  },
  {
    id: 'U6',
    what: 'a revoked permission stays cached',
    edits: [
      edit(
        'src/core/state/auth/store.ts',
        '    this.#roles.set(role.name, role);\n    this.#permissionCache.clear();',
        '    this.#roles.set(role.name, role);',
      ),
    ],
    caughtBy: ['A1'],
    searches: ['scenario:auth-model', 'sim:users'],
  },
  {
    id: 'U7',
    what: 'the cached authorization of a lease survives when another user attaches a key',
    edits: [edit('src/core/state/apply.ts', '  parts.authorizer.onApplied(caller, command);\n', '')],
    caughtBy: ['A1'],
    searches: ['scenario:lease-cache-invalidation'],
  },
  {
    id: 'U8',
    what: 'a command is executed before it is authorized',
    edits: [
      edit(
        'src/core/state/apply.ts',
        '  const denial = yield* parts.authorizer.checkCommand(caller, command);\n  if (denial !== undefined) return rejectWith(denial);\n  const executed = dispatch(parts, command, term, observer);\n',
        '  const executed = dispatch(parts, command, term, observer);\n  const denial = yield* parts.authorizer.checkCommand(caller, command);\n  if (denial !== undefined) return rejectWith(denial);\n',
      ),
    ],
    caughtBy: ['A1', 'A2', 'K2'],
    searches: ['scenario:auth-model', 'sim:users'],
  },
  {
    id: 'U9',
    what: 'a watch continues after its permission is revoked',
    edits: [
      edit(
        'src/server/api/watch/stream.ts',
        '    if (cancelReason !== undefined) {\n      this.#remove(entry);\n',
        '    if (cancelReason !== undefined && entry.id < 0n) {\n      this.#remove(entry);\n',
      ),
    ],
    caughtBy: ['A1'],
    searches: ['scenario:permission-revoked'],
  },
  {
    id: 'U10',
    what: 'an open stream is not reauthorized after a password change',
    edits: [
      edit(
        'src/server/api/interceptors/state.ts',
        '    if (users.settings === settings) return;\n',
        '    if (users.settings.enabled === settings.enabled) return;\n',
      ),
    ],
    caughtBy: ['A1'],
    searches: ['scenario:password-changed'],
  },
  {
    id: 'U11',
    what: 'old tokens become valid when auth is enabled again',
    edits: [
      edit(
        'src/core/state/auth/store.ts',
        'enabled: true, tokenKey: Uint8Array.from(tokenKey) });',
        'enabled: true, tokenKey: this.#settings.tokenKey.length > 0 ? this.#settings.tokenKey : Uint8Array.from(tokenKey) });',
      ),
    ],
    caughtBy: ['A1'],
    searches: ['scenario:auth-reenabled'],
  },
  {
    id: 'U12',
    what: 'an unauthenticated peer can convince a member that it was removed',
    edits: [edit('src/transport/peer/peers.ts', 'fatal: isFinal && isTrusted', 'fatal: isFinal')],
    caughtBy: ['S9'],
    searches: ['scenario:forged-removal'],
  },
  {
    id: 'U13',
    what: 'a boot number is recorded before the peer is authenticated',
    edits: [
      edit(
        'src/transport/peer/acceptor.ts',
        'const authFailure = await authenticateDialer(',
        'await this.#context.knownBoots.record(hello.member, hello.boot, hello.token); const authFailure = await authenticateDialer(',
      ),
    ],
    caughtBy: ['S9'],
    searches: ['scenario:forged-boot'],
  },
  {
    id: 'U14',
    what: 'roles loaded from the backend grant nothing until they change',
    edits: [
      edit(
        'src/core/state/auth/store.ts',
        'this.#roles.set(record.role.name, record.role);',
        'this.#roles.set(record.role.name, { ...record.role, permissions: [] });',
      ),
    ],
    caughtBy: ['D1', 'A1', 'D3', 'R11'],
    searches: ['sim:users'],
  },
  {
    id: 'U15',
    what: 'the largest team is not refused first',
    edits: [
      edit(
        'src/core/node/space/space.ts',
        "if (share === 'exceeded' && usedBytes < writeQuotaBytes) return false;",
        '',
      ),
    ],
    caughtBy: ['A4'],
    searches: ['scenario:team-fills-space'],
  },
  {
    id: 'U16',
    what: 'locks get no space beyond the quota',
    edits: [edit('src/core/node/space/space.ts', "if (share === 'guaranteed') return true;", '')],
    caughtBy: ['A4'],
    searches: ['scenario:team-fills-space'],
  },
  {
    id: 'U17',
    what: "leases do not count towards a team's size",
    edits: [edit('src/core/node/space/shares.ts', ' + leases * leaseQuotaBytes;', ';')],
    caughtBy: ['A4'],
    searches: ['scenario:team-fills-space'],
  },
  {
    id: 'U18',
    what: "history does not count towards a team's size",
    edits: [edit('src/core/node/space/shares.ts', "countsHistory ? 'retainedBytes' : 'liveBytes'", "'liveBytes'")],
    caughtBy: ['A4'],
    searches: ['scenario:team-fills-space'],
  },
];
