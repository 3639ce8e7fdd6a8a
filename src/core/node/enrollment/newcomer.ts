/**
 * The rules by which a newcomer founds a cluster, joins it or waits (docs/internals/enrollment.md). The host works in
 * polls: it sends `inquiry` to each of `urls`, and passes the answers to `decide`.
 * Invariants: S13 (one cluster per cluster file), S14 (only arrivals replace members), R13 (no participation after data
 * loss).
 */
import { initialMembership } from '../../raft/confchange/bootstrap.ts';
import { decodeMembership, type Membership } from '../../raft/confchange/membership.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { type Answer, type ClusterReport, type Inquiry, isReport, type Report } from './inquiry.ts';

export interface NewcomerOptions {
  readonly name: string;
  /** The peer URL that it advertises. */
  readonly url: string;
  /** The peer URLs in the cluster file by name, including its own. */
  readonly listed: ReadonlyMap<string, string>;
  /** The wall-clock time at which the file's right to found ends. */
  readonly foundUntilMs: number;
  /** Only the deadline uses the wall clock, which may be corrected at any time. */
  wallMs(): number;
  monotonicMs(): number;
  /** Whether its directory has data of this cluster, which it cannot use. */
  readonly hasData: boolean;
  /** As last saved. */
  readonly foundingId: MemberId | undefined;
  /** Returns a random member ID. */
  newId(): MemberId;
  /** Returns once the ID is on disk. */
  saveFoundingId(id: MemberId): void;
}

/** The identity with which a newcomer creates its directory. A first member list has no `change`. */
export interface Admission {
  readonly type: 'admitted';
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  readonly membership: Membership;
}

export type Wait =
  /** `url` is where the member with this name was found or is still connected from. */
  | { readonly type: 'wait'; readonly cause: 'nameInUse' | 'addressInUse'; readonly url: string }
  | { readonly type: 'wait'; readonly cause: 'twoClusters' | 'noMajority' | 'mayNotFound' | 'founding' | 'agreement' };

export type Decision =
  | Admission
  | Wait
  /** Sends `inquiry` to the leader, and then begins the next poll. */
  | { readonly type: 'claim'; readonly leaderUrl: string; readonly inquiry: Inquiry }
  /** Begins the next poll at once. */
  | { readonly type: 'repeat' };

/** Answers by URL. */
export type Answers = ReadonlyMap<string, Answer>;

interface RunningMember {
  readonly url: string;
  readonly cluster: ClusterReport;
  readonly membership: Membership;
}

/** Members dial each of their peers at least twice in this time. */
const dialPeriodMs = 2_000;

export class Newcomer {
  readonly options: NewcomerOptions;
  readonly #id: MemberId;
  /** When it began to listen. */
  readonly #startMs: number;
  #foundingId: MemberId | undefined;
  /** The founder's process to which `#foundingId` was reported. */
  #askedBy = NO_MEMBER;
  /** On the founder, while all members are empty: their founding IDs in the last poll. */
  #collectedIds: string | undefined;
  /** When members last dialed it, by their URLs. */
  readonly #dialedMs = new Map<string, number>();
  #isAdmitted = false;

  constructor(options: NewcomerOptions) {
    this.options = options;
    this.#id = options.newId();
    this.#startMs = options.monotonicMs();
    this.#foundingId = options.hasData ? undefined : options.foundingId;
  }

  /** They include its own, where another process may be running. A member list may have those of another site. */
  get urls(): readonly string[] {
    return [...new Set([...this.options.listed.values(), ...this.#dialedMs.keys()])];
  }

  get inquiry(): Inquiry {
    const { name, url } = this.options;
    return {
      type: this.#collectedIds === undefined ? 'status' : 'founding',
      name,
      id: this.#id,
      url,
      replaces: NO_MEMBER,
    };
  }

  /** A member has dialed this address in search of a peer. If the cluster has grown, the file may lack it. */
  onDialed(url: string): void {
    this.#dialedMs.set(url, this.options.monotonicMs());
  }

  /** Whether the file has the right to found, and no existing cluster has this address in its member list. */
  #mayFound(): boolean {
    const { foundUntilMs, wallMs, monotonicMs } = this.options;
    return (
      wallMs() < foundUntilMs && monotonicMs() - Math.max(this.#startMs, ...this.#dialedMs.values()) >= dialPeriodMs
    );
  }

  report(inquiry: Inquiry): Report {
    const { name, hasData } = this.options;
    if (this.#isAdmitted) return { state: 'starting', name, id: this.#id };
    if (hasData) return { state: 'unusable', name, id: this.#id };
    const agrees = inquiry.type === 'founding' && inquiry.name !== name && this.#mayFound();
    return { state: 'empty', name, id: this.#id, foundingId: agrees ? this.#foundingIdFor(inquiry.id) : undefined };
  }

  /** The ID in an earlier founder's list is given up, so that this member can never start in that cluster. */
  #foundingIdFor(founder: MemberId): MemberId | undefined {
    if (founder !== this.#askedBy) {
      this.#foundingId = this.options.newId();
      this.options.saveFoundingId(this.#foundingId);
      this.#askedBy = founder;
    }
    return this.#foundingId;
  }

  decide(answers: Answers): Decision {
    const running = runningMembers(answers);
    const nowMs = this.options.monotonicMs();
    for (const [url, ms] of this.#dialedMs) if (nowMs - ms >= dialPeriodMs) this.#dialedMs.delete(url);
    const collectedIds = this.#collectedIds;
    this.#collectedIds = undefined;
    const decision =
      this.#findAdmission(running) ??
      this.#findConflict(answers) ??
      this.#claim(running) ??
      this.#found(answers, collectedIds);
    this.#isAdmitted = decision.type === 'admitted';
    return decision;
  }

  /** Neither ID has ever run, so any applied list with one will do, however old. */
  #findAdmission(running: readonly RunningMember[]): Admission | undefined {
    for (const { cluster, membership } of running) {
      const memberId = membership.change === undefined ? this.#foundingId : this.#id;
      if (memberId !== undefined && membership.members.some(({ id }) => id === memberId)) {
        return { type: 'admitted', clusterId: cluster.id, memberId, membership };
      }
    }
    return undefined;
  }

  #findConflict(answers: Answers): Wait | undefined {
    for (const [url, answer] of answers) {
      if (!isReport(answer) || answer.id === this.#id) continue;
      const hasUsableData = answer.state === 'starting' || answer.state === 'running';
      if (answer.name === this.options.name && hasUsableData) return { type: 'wait', cause: 'nameInUse', url };
      if (url === this.options.url) return { type: 'wait', cause: 'addressInUse', url };
    }
    return undefined;
  }

  #claim(running: readonly RunningMember[]): Decision | undefined {
    const leaders = running.filter(({ cluster }) => cluster.isLeader);
    const [leader] = leaders;
    if (leader === undefined) return undefined;
    if (leaders.some(({ cluster }) => cluster.id !== leader.cluster.id)) return { type: 'wait', cause: 'twoClusters' };
    const { occupant } = leader.cluster;
    const urls = leader.membership.members.find(({ id }) => id === occupant)?.peerUrls ?? [];
    const isConnected = running.some(({ cluster }) => cluster.occupant === occupant && cluster.isOccupantConnected);
    if (isConnected) return { type: 'wait', cause: 'nameInUse', url: urls.join() };
    return { type: 'claim', leaderUrl: leader.url, inquiry: { ...this.inquiry, type: 'claim', replaces: occupant } };
  }

  /** `collectedIds` are those of the previous poll. */
  #found(answers: Answers, collectedIds: string | undefined): Decision {
    const { name, url, listed, hasData, foundUntilMs, wallMs } = this.options;
    const someHaveData = hasData || [...answers.values()].some((each) => isReport(each) && each.state !== 'empty');
    if (someHaveData) return { type: 'wait', cause: 'noMajority' };
    if (wallMs() >= foundUntilMs) return { type: 'wait', cause: 'mayNotFound' };
    const members = [{ id: this.#id, name, peerUrls: [url] }];
    for (const [otherName, otherUrl] of listed) {
      if (otherName === name) continue;
      const answer = answers.get(otherUrl);
      const isFounder = name < otherName;
      if (!isFounder || !isReport(answer) || answer.name !== otherName) return { type: 'wait', cause: 'founding' };
      members.push({ id: answer.foundingId ?? NO_MEMBER, name: otherName, peerUrls: [otherUrl] });
    }
    if (!this.#mayFound()) return { type: 'wait', cause: 'agreement' };
    this.#collectedIds = members.map(({ id }) => id).join();
    if (this.#collectedIds !== collectedIds) return { type: 'repeat' };
    if (members.some(({ id }) => id === NO_MEMBER)) return { type: 'wait', cause: 'agreement' };
    const { clusterId, membership } = initialMembership('cluster file', members);
    return { type: 'admitted', clusterId, memberId: this.#id, membership };
  }
}

function runningMembers(answers: Answers): readonly RunningMember[] {
  return [...answers].flatMap(([url, answer]) => {
    const cluster = isReport(answer) ? answer.cluster : undefined;
    const membership = cluster && decodeMembership(cluster.members);
    return cluster === undefined || membership === undefined ? [] : [{ url, cluster, membership }];
  });
}
