/**
 * The rules for a *newcomer*: a process with a cluster file and no usable data (docs/internals/enrollment.md). It
 * cannot know whether the cluster is new, or runs already and has lost this member's disk. A wrong guess would give two
 * clusters, so it asks. The host works in *polls*: it sends `inquiry` to each of `urls`, and passes the answers to
 * `decide`, where the first rule that applies wins:
 *
 * 1. A running member lists this newcomer's ID, so it is enrolled.
 * 2. Another process has its name or address, so it waits.
 * 3. There is a leader, so it *claims* its name. The leader then lists it in place of the name's *occupant*, if any.
 * 4. All members are empty, so the *founder*, whose name sorts first, creates the cluster. Each of the others gives it
 *    a random *founding ID* for the first member list, and later finds that ID there by rule 1.
 *
 * Invariants: S13 (one cluster per cluster file), S14 (only arrivals replace members), R13 (no participation after data
 * loss).
 */
import { initialMembership } from '../../raft/confchange/bootstrap.ts';
import { decodeMembership, type Membership } from '../../raft/confchange/membership.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { FoundingAgreement } from './founding-agreement.ts';
import { type Answer, type ClusterReport, type Inquiry, isReport, type Report } from './inquiry.ts';

export interface NewcomerOptions {
  readonly name: string;
  /** The peer URL that it advertises. */
  readonly url: string;
  /** The peer URLs in the cluster file by name, including its own. */
  readonly listed: ReadonlyMap<string, string>;
  /**
   * Empty machines cannot tell a first start from the loss of all disks, and would then start a new cluster.
   * So a cluster file allows them to *found* one only until this Unix time.
   */
  readonly foundUntilMs: number;
  /** Only `foundUntilMs` is compared with the wall clock, which may be corrected at any time. */
  wallMs(): number;
  monotonicMs(): number;
  /** Whether its directory has data of this cluster, which it cannot use. */
  readonly hasData: boolean;
  /** The last ID that was passed to `saveFoundingId`, possibly before a restart. */
  readonly foundingId: MemberId | undefined;
  /** Returns a random member ID. */
  newId(): MemberId;
  /** Returns once the ID is on disk. */
  saveFoundingId(id: MemberId): void;
}

/** The identity with which a newcomer creates its directory. A first member list has no `change`. */
export interface Enrollment {
  readonly type: 'enrolled';
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  readonly membership: Membership;
}

/** Why a newcomer cannot proceed yet. `server/enrollment/enroll.ts` has the message for each cause. */
export type Wait =
  /** `url` is where the member with this name was found or is still connected from. */
  | { readonly type: 'wait'; readonly cause: 'nameInUse' | 'addressInUse'; readonly url: string }
  /** `noMajority`: some member has data, but none leads. */
  | { readonly type: 'wait'; readonly cause: 'twoClusters' | 'noMajority' }
  /** All members that respond are empty. A member other than the founder stays at `awaitingMembers`. */
  | { readonly type: 'wait'; readonly cause: 'foundingTimeOver' | 'awaitingMembers' | 'awaitingAgreement' };

export type Decision =
  | Enrollment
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

/**
 * Two processes may have the founder's name, and a member may agree to the other after it has answered this one. So the
 * founder needs the same IDs twice, which shows that all had agreed to it at one moment (`FoundingAgreement`):
 *
 *     poll   phase        the others' answers    decision
 *     1      status       empty                  repeat, and ask for IDs from now on
 *     2      collecting   empty, IDs 17 and 42   repeat, because the IDs are new
 *     3      collecting   empty, IDs 17 and 42   enrolled, because they are the same
 *
 * `ids` are those of the last poll, with `NO_MEMBER` for a member that has given none.
 */
type Founding = { readonly phase: 'status' } | { readonly phase: 'collecting'; readonly ids: readonly MemberId[] };

interface PollResult {
  readonly decision: Decision;
  readonly founding: Founding;
}

/** Members dial each of their peers at least twice in this time. */
const dialPeriodMs = 2_000;
/** The cluster ID is a hash of the first member list and a token, for which etcd has `--initial-cluster-token`. */
const clusterToken = 'cluster file';

export class Newcomer {
  readonly options: NewcomerOptions;
  /** Its member ID as a claimant or as the founder. The other first members are listed by their founding IDs. */
  readonly #id: MemberId;
  /** When this process began to listen for peers. */
  readonly #startMs: number;
  readonly #agreement: FoundingAgreement;
  #founding: Founding = { phase: 'status' };
  /** When running members last dialed this address, by their URLs. */
  readonly #dialedMs = new Map<string, number>();
  #isEnrolled = false;

  constructor(options: NewcomerOptions) {
    this.options = options;
    this.#id = options.newId();
    this.#startMs = options.monotonicMs();
    // Data shows that a member has run here, possibly with the stored ID. No ID may be used again without its data.
    this.#agreement = new FoundingAgreement(options.hasData ? undefined : options.foundingId, options);
  }

  /**
   * The addresses to poll: those in the file, and those of the members that dial this one. They include its own, where
   * another process may be running. The addresses in a member list are not used. A member may run on a copy of another
   * site's disk, and its list would lead to that site's cluster.
   */
  get urls(): readonly string[] {
    return [...new Set([...this.options.listed.values(), ...this.#dialedMs.keys()])];
  }

  get inquiry(): Inquiry {
    const { name, url } = this.options;
    const isFounding = this.#founding.phase === 'collecting';
    return { type: isFounding ? 'founding' : 'status', name, id: this.#id, url, replaces: NO_MEMBER };
  }

  /**
   * Records that the member at `url` has dialed this address. If the cluster has grown, the file may not list that
   * member.
   */
  onDialed(url: string): void {
    this.#dialedMs.set(url, this.options.monotonicMs());
  }

  /**
   * Whether this newcomer may take part in a founding. If an existing cluster lists this address, its members keep
   * dialing it. So the newcomer must have listened for `dialPeriodMs` without being dialed.
   */
  #mayFound(): boolean {
    const { foundUntilMs, wallMs, monotonicMs } = this.options;
    return (
      wallMs() < foundUntilMs && monotonicMs() - Math.max(this.#startMs, ...this.#dialedMs.values()) >= dialPeriodMs
    );
  }

  /** Answers another newcomer's inquiry. Giving a founding ID is the agreement to found. */
  report(inquiry: Inquiry): Report {
    const { name, hasData } = this.options;
    if (this.#isEnrolled) return { state: 'starting', name, id: this.#id };
    if (hasData) return { state: 'unusable', name, id: this.#id };
    const agrees = inquiry.type === 'founding' && inquiry.name !== name && this.#mayFound();
    return { state: 'empty', name, id: this.#id, foundingId: agrees ? this.#agreement.agreeTo(inquiry.id) : undefined };
  }

  decide(answers: Answers): Decision {
    const running = runningMembers(answers);
    const nowMs = this.options.monotonicMs();
    for (const [url, ms] of this.#dialedMs) if (nowMs - ms >= dialPeriodMs) this.#dialedMs.delete(url);
    const decided = this.#findEnrollment(running) ?? this.#findConflict(answers) ?? this.#claim(running);
    const { decision, founding } = decided === undefined ? this.#tryFounding(answers) : withoutFounding(decided);
    this.#founding = founding;
    this.#isEnrolled = decision.type === 'enrolled';
    return decision;
  }

  /**
   * Looks for this newcomer in the member lists. The founder enrolls in `#tryFounding`, so a first list can have this
   * newcomer only by its founding ID. A later list has the ID of its claim.
   * No member has run with either ID, so it cannot have lost votes or entries, and a stale list is safe (R13).
   */
  #findEnrollment(running: readonly RunningMember[]): Enrollment | undefined {
    for (const { cluster, membership } of running) {
      const isFirstList = membership.change === undefined;
      const memberId = isFirstList ? this.#agreement.foundingId : this.#id;
      if (memberId !== undefined && membership.members.some(({ id }) => id === memberId)) {
        return { type: 'enrolled', clusterId: cluster.id, memberId, membership };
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
    // The occupant may be the leader, at an address that this newcomer does not poll. The cluster is then healthy, and
    // the newcomer must not report a lost majority.
    if (leader === undefined) return findConnectedOccupant(running);
    if (leaders.some(({ cluster }) => cluster.id !== leader.cluster.id)) return { type: 'wait', cause: 'twoClusters' };
    const { occupant } = leader.cluster;
    // A member that is connected to the occupant proves that it is alive, even if the leader cannot reach it.
    const wait = findConnectedOccupant(running.filter(({ cluster }) => cluster.occupant === occupant));
    if (wait !== undefined) return wait;
    return { type: 'claim', leaderUrl: leader.url, inquiry: { ...this.inquiry, type: 'claim', replaces: occupant } };
  }

  /** Takes the founder through the polls of a `Founding` (S13). */
  #tryFounding(answers: Answers): PollResult {
    const { name, listed, hasData, foundUntilMs, wallMs } = this.options;
    const someHaveData = hasData || [...answers.values()].some((each) => isReport(each) && each.state !== 'empty');
    if (someHaveData) return withoutFounding({ type: 'wait', cause: 'noMajority' });
    if (wallMs() >= foundUntilMs) return withoutFounding({ type: 'wait', cause: 'foundingTimeOver' });
    const isFounder = listed.keys().every((other) => name <= other);
    const members = isFounder ? this.#firstMemberList(answers) : undefined;
    if (members === undefined) return withoutFounding({ type: 'wait', cause: 'awaitingMembers' });
    if (!this.#mayFound()) return withoutFounding({ type: 'wait', cause: 'awaitingAgreement' });

    const previous = this.#founding;
    const ids = members.map(({ id }) => id);
    const founding: Founding = { phase: 'collecting', ids };
    const isUnchanged = previous.phase === 'collecting' && previous.ids.join() === ids.join();
    if (!isUnchanged) return { decision: { type: 'repeat' }, founding };
    if (ids.includes(NO_MEMBER)) return { decision: { type: 'wait', cause: 'awaitingAgreement' }, founding };
    const { clusterId, membership } = initialMembership(clusterToken, members);
    return { decision: { type: 'enrolled', clusterId, memberId: this.#id, membership }, founding };
  }

  /** Returns undefined if a member has not answered. */
  #firstMemberList(answers: Answers): { id: MemberId; name: string; peerUrls: string[] }[] | undefined {
    const { name, url, listed } = this.options;
    const members = [{ id: this.#id, name, peerUrls: [url] }];
    for (const [otherName, otherUrl] of listed) {
      if (otherName === name) continue;
      const answer = answers.get(otherUrl);
      if (!isReport(answer) || answer.name !== otherName) return undefined;
      members.push({ id: answer.foundingId ?? NO_MEMBER, name: otherName, peerUrls: [otherUrl] });
    }
    return members;
  }
}

/** Ends a founding in progress, so that the next one begins again with its first poll. */
function withoutFounding(decision: Decision): PollResult {
  return { decision, founding: { phase: 'status' } };
}

function findConnectedOccupant(running: readonly RunningMember[]): Wait | undefined {
  const connected = running.find(({ cluster }) => cluster.isOccupantConnected);
  if (connected === undefined) return undefined;
  const urls = connected.membership.members.find(({ id }) => id === connected.cluster.occupant)?.peerUrls ?? [];
  return { type: 'wait', cause: 'nameInUse', url: urls.join() };
}

function runningMembers(answers: Answers): readonly RunningMember[] {
  return [...answers].flatMap(([url, answer]) => {
    const cluster = isReport(answer) ? answer.cluster : undefined;
    const membership = cluster && decodeMembership(cluster.members);
    return cluster === undefined || membership === undefined ? [] : [{ url, cluster, membership }];
  });
}
