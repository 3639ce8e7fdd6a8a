/**
 * Identifies callers and issues tokens; shared by all client ports of a member. An RPC names its user by a token from a
 * login or, without one, by its client certificate. Tokens are JWTs if --auth-token says so (jwt.ts), and otherwise
 * *simple tokens*, which expire one TTL after their last use (tokens.ts).
 *
 * No token is stored in the log. Members therefore tell each other which tokens are in use and which are signed out. A
 * `Caller` has the user and `since`, the auth revision at which its password was set, so that a new password ends older
 * tokens.
 */
import { hash as digest, randomBytes } from 'node:crypto';
import { emptyBytes } from '../../../base/bytes.ts';
import type { Caller } from '../../../core/store/commands/caller.ts';
import { RpcError } from '../../../transport/rpc/status.ts';
import type { CallContext } from '../call-context.ts';
import { fetchPeerReport } from '../cluster/look.ts';
import type { Member } from '../member.ts';
import { rejectionError, rpcError, UnavailableError, unavailableError } from '../wire/errors.ts';
import { Jwt, type JwtKeys } from './jwt.ts';
import { Passwords } from './passwords.ts';
import { TokenActivity, tokenIdBytes } from './token-activity.ts';
import { type Issuers, Tokens } from './tokens.ts';

/** The values of --auth-token, --auth-token-ttl and --bcrypt-cost. */
export interface LoginOptions {
  readonly tokenKeys?: JwtKeys | undefined;
  readonly tokenTtlMs: number;
  readonly bcryptCost: number;
  /** The clock for simple tokens, and its relation to those of the other members. */
  readonly nowMs?: () => number;
  readonly issuers?: Issuers;
}

const loginAddressesMax = 10_000;
const cachedAddressesMax = 4_096;
/** The maximum number of password checks for one login. A check is repeated if the password changes meanwhile. */
const checksMax = 5;
/** Election timeouts that a login without a deadline waits for a leader: by default 7 s, as in etcd. */
const leaderWaitsMax = 7;

export class Logins {
  readonly passwords: Passwords;
  /** How often to call `syncTokenActivity`. */
  readonly syncIntervalMs: number;
  readonly #member: Member;
  readonly #tokens: Tokens;
  /** When tokens were signed out, by `signedOutId`. */
  readonly #signedOut: TokenActivity;
  /** Addresses from which a login was attempted. */
  readonly #loginAddresses = new Set<string>();
  /** The hosts of recent callers, by `host:port`. Otherwise each RPC would create and hash a substring. */
  readonly #addresses = new Map<string, string>();
  readonly #certificateCallers = new Map<string, Caller>();
  /** Undefined if this member issues simple tokens. */
  readonly #jwt: Jwt | undefined;

  constructor(
    member: Member,
    { tokenKeys, tokenTtlMs, bcryptCost, nowMs, issuers }: LoginOptions = { tokenTtlMs: 300_000, bcryptCost: 10 },
  ) {
    this.#member = member;
    this.#tokens = new Tokens(member.header().clusterId, tokenTtlMs, nowMs, issuers);
    this.#jwt = tokenKeys === undefined ? undefined : new Jwt(tokenKeys);
    // A member that learns of a sign-out late may have restarted the token's TTL meanwhile. So a sign-out is remembered
    // for two TTLs.
    this.#signedOut = new TokenActivity(2 * Math.max(tokenTtlMs, tokenKeys?.ttlMs ?? 0), nowMs ?? (() => Date.now()));
    this.syncIntervalMs = Math.min(tokenTtlMs / 4, 60_000);
    this.passwords = new Passwords(bcryptCost);
  }

  /** Returns the caller, an error, or undefined if the RPC has no credentials. */
  identifyCaller(ctx: CallContext): Caller | 'badAuthToken' | 'permissionDenied' | undefined {
    const { users } = this.#member.state;
    const token = extractToken(ctx);
    if (token !== undefined) return this.#verifyToken(token) ?? 'badAuthToken';
    if (ctx.certificateName === undefined) return undefined;
    const user = users.user(ctx.certificateName);
    return user === undefined ? 'permissionDenied' : { user: user.name, since: user.since };
  }

  /**
   * Returns the caller of an RPC with a certificate that begins while authentication is disabled. An operator may add a
   * user of that name and enable authentication while the RPC is open. The RPC must then continue, so the caller's
   * `since` is a getter that always has that user's current value.
   */
  certificateCaller(name: string): Caller {
    return this.#certificateCallers.get(name) ?? this.#cacheCertificateCaller(name);
  }

  #cacheCertificateCaller(user: string): Caller {
    if (this.#certificateCallers.size >= cachedAddressesMax) this.#certificateCallers.clear();
    const member = this.#member;
    const caller = {
      user,
      get since(): number {
        return member.state.users.user(user)?.since ?? 0;
      },
    };
    this.#certificateCallers.set(user, caller);
    return caller;
  }

  /**
   * A metric shows operators which clients would be refused if they enabled authentication. Returns the address of such
   * a call, which has neither a token nor a user's certificate. An address that has attempted a login does not count:
   * while authentication is disabled, logins fail, so even clients with a password send no token.
   */
  anonymousAddress(ctx: CallContext): string | undefined {
    const isUser =
      ctx.certificateName !== undefined && this.#member.state.users.user(ctx.certificateName) !== undefined;
    if (isUser || extractToken(ctx) !== undefined) return undefined;
    const address = this.#addresses.get(ctx.peer) ?? this.#cacheAddress(ctx);
    return this.#loginAddresses.has(address) ? undefined : address;
  }

  #cacheAddress(ctx: CallContext): string {
    if (this.#addresses.size >= cachedAddressesMax) this.#addresses.clear();
    const address = clientHost(ctx);
    this.#addresses.set(ctx.peer, address);
    return address;
  }

  /** Simple tokens stay valid beside JWTs, so that members can switch to JWTs one at a time. */
  #verifyToken(token: string): Caller | 'permissionDenied' | undefined {
    const { users } = this.#member.state;
    if (!this.#signedOut.isEmpty && this.#signedOut.isActive(signedOutId(token))) return undefined;
    // Base64 decoding skips dots, so a simple token with one added would be valid under another `signedOutId`. A token
    // with a dot is therefore only ever read as a JWT.
    return isJwt(token) ? this.#jwt?.read(users, token) : this.#tokens.read(users.settings, token);
  }

  /** Invalidates the call's token for new calls. Other members learn of it in `syncTokenActivity`. */
  signOut(ctx: CallContext): void {
    const token = extractToken(ctx);
    if (token !== undefined && this.#verifyToken(token) !== undefined) this.#signedOut.recordNow(signedOutId(token));
  }

  /**
   * Whether the call's token is for a password that this member has not applied yet. `since` is the auth revision at
   * which the password was set.
   */
  isTokenAhead(ctx: CallContext): boolean {
    const caller = this.identifyCaller(ctx);
    return typeof caller === 'object' && caller.since > this.#member.state.users.settings.revision;
  }

  /** Restarts the TTL of a stream's token; undefined unless the stream was authenticated by a simple token. */
  tokenRefresher(ctx: CallContext): (() => void) | undefined {
    const token = this.#member.state.users.enabled ? extractToken(ctx) : undefined;
    if (token === undefined || isJwt(token)) return undefined;
    return () => this.#tokens.refresh(this.#member.state.users.settings, token);
  }

  /** Encodes when tokens were last used on a stream, or signed out. Other members fetch it in `syncTokenActivity`. */
  tokenActivity(): { readonly tokenActivity: Uint8Array; readonly signedOut: Uint8Array } {
    return { tokenActivity: this.#tokens.activity.encode(), signedOut: this.#signedOut.encode() };
  }

  /** Learns which tokens are in use or signed out on other members. Skips those that do not respond. */
  async syncTokenActivity(): Promise<void> {
    const member = this.#member;
    const { activity } = this.#tokens;
    for (const table of [activity, this.#signedOut]) table.dropExpired();
    if (!member.state.users.enabled) return;
    const others = member.members().filter(({ id }) => id !== member.header().memberId);
    await Promise.all(
      others.flatMap(({ id }) => {
        const report = fetchPeerReport(member, id);
        return [
          activity.merge(async () => (await report)?.tokenActivity ?? emptyBytes),
          this.#signedOut.merge(async () => (await report)?.signedOut ?? emptyBytes),
        ];
      }),
    );
  }

  /** Creates the replicated secret for simple tokens. AuthEnable normally does, but a restored cluster lacks it. */
  async #createTokenKey(ctx: CallContext): Promise<void> {
    // The command has no caller, because only then does its entry name the right data format.
    const ownCtx = { signal: ctx.signal, timeoutMs: ctx.timeoutMs };
    const outcome = await this.#member.propose({ type: 'addTokenKey', key: randomBytes(32) }, ownCtx);
    if (!outcome.ok) throw rejectionError(outcome.reason);
    await this.#member.barrier(ctx);
  }

  /** Checks a password against the latest state, and resolves with a new token. */
  async authenticate(name: string, password: string, ctx: CallContext): Promise<string> {
    const address = clientHost(ctx);
    if (this.#loginAddresses.size < loginAddressesMax) this.#loginAddresses.add(address);
    await (ctx.timeoutMs === undefined ? barrierThroughElection(this.#member, ctx) : this.#member.barrier(ctx));
    const { enabled, tokenKey } = this.#member.state.users.settings;
    if (enabled && tokenKey.length === 0) await this.#createTokenKey(ctx);
    if (!this.#member.state.users.enabled) throw rpcError('authNotEnabled');
    for (let attempt = 0; attempt < checksMax; attempt++) {
      const user = this.#member.state.users.user(name);
      const hash = user === undefined || user.withoutPassword ? emptyBytes : user.hash;
      const matches = await this.passwords.matches(hash, password, { address, user: name });
      const { users } = this.#member.state;
      // The password was set during the check, possibly to the same text, so check against the new hash.
      if (users.user(name)?.since !== user?.since) continue;
      if (!matches || user === undefined) throw rpcError('authFailed');
      return await (this.#jwt ?? this.#tokens).issue(users.settings, user);
    }
    throw rpcError('authOldRevision');
  }
}

/**
 * Clients log in without a deadline when they resume a watch, often during an election. jetcd abandons the watch if
 * that login fails, and clientv3 abandons it if the error text exactly matches one of etcd's. This therefore waits for
 * a leader. If none is elected, it appends a suffix to the error text so that it does not match.
 */
async function barrierThroughElection(member: Member, ctx: CallContext): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await member.barrier(ctx);
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
      if (error.reason === 'noLeader' && attempt < leaderWaitsMax && !ctx.signal.aborted) continue;
      const { code, message } = unavailableError(error.reason);
      throw code === 'Unavailable' ? new RpcError(code, `${message}; retry the login`) : error;
    }
  }
}

/**
 * Base64 has several spellings of the same bytes, so a signed-out token could return in another one. The ID therefore
 * hashes the decoded bytes or, for a JWT, the text that its signature covers.
 */
function signedOutId(token: string): string {
  const signed = isJwt(token) ? token.slice(0, token.lastIndexOf('.')) : Buffer.from(token, 'base64url');
  return digest('sha256', signed, 'buffer').toString('latin1', 0, tokenIdBytes);
}

function isJwt(token: string): boolean {
  return token.includes('.');
}

/** Reads the token from `token` (gRPC) or `Authorization` (the gateway), with or without `Bearer`. */
function extractToken({ metadata }: CallContext): string | undefined {
  return (metadata.get('token') ?? metadata.get('authorization'))?.replace(/^Bearer /, '');
}

/** The caller's address without its port. */
export function clientHost({ peer }: CallContext): string {
  return peer.slice(0, Math.max(0, peer.lastIndexOf(':')));
}
