/** Who a call comes from, and how users get their tokens; shared by all client ports of a member. */
import { randomBytes } from 'node:crypto';
import { type Caller, memberItself } from '../../state/auth/caller.ts';
import { authChange } from '../../state/auth/change.ts';
import type { User } from '../../state/auth/codec.ts';
import { refusalError, rpcError } from '../../wire/errors.ts';
import type { CallContext } from '../../wire/transport.ts';
import type { Member } from '../member.ts';
import { Jwt, type JwtKeys } from './jwt.ts';
import { Passwords } from './passwords.ts';
import { Tokens } from './tokens.ts';

/** As --auth-token, --auth-token-ttl and --bcrypt-cost. */
export interface LoginOptions {
  readonly tokenKeys?: JwtKeys | undefined;
  readonly tokenTtlMs: number;
  readonly bcryptCost: number;
}

const addressesMax = 10_000;

const peersMax = 4_096;

export class Logins {
  readonly passwords: Passwords;
  readonly #member: Member;
  readonly #tokens: Tokens;
  /** Addresses where somebody has tried to log in. */
  readonly #loggingIn = new Set<string>();
  /** Of recent callers: a new text for each call would have to be hashed each time. */
  readonly #addresses = new Map<string, string>();
  /** What users get in place of simple tokens. */
  readonly #jwt: Jwt | undefined;

  constructor(
    member: Member,
    { tokenKeys, tokenTtlMs, bcryptCost }: LoginOptions = { tokenTtlMs: 300_000, bcryptCost: 10 },
  ) {
    this.#member = member;
    this.#tokens = new Tokens(member.header().clusterId, tokenTtlMs);
    this.#jwt = tokenKeys === undefined ? undefined : new Jwt(tokenKeys);
    this.passwords = new Passwords(bcryptCost);
  }

  /** The caller; undefined if the call names nobody. */
  callerOf(ctx: CallContext): Caller | 'badAuthToken' | 'permissionDenied' | undefined {
    const { users } = this.#member.state;
    const token = tokenOf(ctx);
    if (token !== undefined) return this.#ownerOf(token) ?? 'badAuthToken';
    if (ctx.certificateName === undefined) return undefined;
    const user = users.user(ctx.certificateName);
    return user === undefined ? 'permissionDenied' : { user: user.name, since: user.since };
  }

  /**
   * The address of a call that shows no user. Undefined where somebody has tried to log in: while users are off that fails, and clients
   * with a password call without a token.
   */
  strangerAt(ctx: CallContext): string | undefined {
    if (ctx.certificateName !== undefined || tokenOf(ctx) !== undefined) return undefined;
    const address = this.#addresses.get(ctx.peer) ?? this.#noteAddress(ctx);
    return this.#loggingIn.has(address) ? undefined : address;
  }

  #noteAddress(ctx: CallContext): string {
    if (this.#addresses.size >= peersMax) this.#addresses.clear();
    const address = addressOf(ctx);
    this.#addresses.set(ctx.peer, address);
    return address;
  }

  /** Simple tokens are good beside others, so that members can be moved to these one by one. */
  #ownerOf(token: string): Caller | 'permissionDenied' | undefined {
    const { users } = this.#member.state;
    if (this.#jwt === undefined || !token.includes('.')) return this.#tokens.read(users.settings, token);
    return this.#jwt.read(users, token);
  }

  /** Whether the call's token is for a password that this member has not heard of yet. */
  isAhead(ctx: CallContext): boolean {
    const caller = this.callerOf(ctx);
    return typeof caller === 'object' && caller.since > this.#member.state.users.settings.revision;
  }

  /** A restored cluster has users and no key for their tokens. */
  async #makeKey(ctx: CallContext): Promise<void> {
    const outcome = await this.#member.propose(authChange('enable', { secret: randomBytes(32) }), {
      ...ctx,
      caller: memberItself,
    });
    if (!outcome.ok) throw refusalError(outcome.refusal);
    await this.#member.barrier(ctx);
  }

  /** A token for who knows the password. */
  async authenticate(name: string, password: string, ctx: CallContext): Promise<string> {
    if (this.#loggingIn.size < addressesMax) this.#loggingIn.add(addressOf(ctx));
    await this.#member.barrier(ctx);
    if (!this.#member.state.users.enabled) throw rpcError('authNotEnabled');
    if (this.#member.state.users.settings.tokenKey.length === 0) await this.#makeKey(ctx);
    const { users } = this.#member.state;
    const user = users.user(name);
    const hash = user === undefined || user.withoutPassword ? new Uint8Array(0) : user.hash;
    const fits = await this.passwords.fits(hash, password, addressOf(ctx));
    // There may be another password by now.
    const present: User | undefined = this.#member.state.users.user(name);
    if (!fits || present === undefined || present.since !== user?.since) throw rpcError('authFailed');
    const { settings } = this.#member.state.users;
    return this.#jwt === undefined ? this.#tokens.issue(settings, present) : await this.#jwt.issue(settings, present);
  }
}

/** On gRPC `token`; on the gateway `Authorization`, with or without `Bearer`. */
function tokenOf({ metadata }: CallContext): string | undefined {
  return (metadata.get('token') ?? metadata.get('authorization'))?.replace(/^Bearer /, '');
}

/** The caller's address without its port. */
export function addressOf({ peer }: CallContext): string {
  return peer.slice(0, Math.max(0, peer.lastIndexOf(':')));
}
