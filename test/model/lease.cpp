// Checks the rules for lease renewal and expiry over every interleaving within small bounds. README.md describes the model.
// It has one lease ID and a Raft cluster of three or four members. The search is breadth-first, so a printed trace is a shortest one.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <type_traits>
#include <vector>

using u8 = uint8_t;
using u16 = uint16_t;
using u32 = uint32_t;
using u64 = uint64_t;

// ── Bounds and variants: `name=value` ───────────────────────────────────────────────────────────────────────────────────────────

constexpr int memberCapacity = 4, logCapacity = 8, renewalCapacity = 2;

static int ttl = 2, units = 1, slowest = 0, fastest = 1;
static int logMax = 4, termMax = 3, renewalMax = 1;
static int members = 3, voters = 3, changes = 0;
static int expires = 1, checkpoints = 1, clears = 1, empties = 0, revokes = 0, endingPuts = 0, grants = 0;
static int countdowns = 1, transfers = 1, selfTransfers = 0, lag = 0, outbox = 0, lateResponses = 0, raiseOnArrival = 0, transferFirst = 0;
static int load = 0, followerCommits = 0, forwards = 0;
static int bits = 24, seconds = 600, trace = 1;

struct Option {
  const char* name;
  int* value;
  const char* meaning;
};
static const Option options[] = {
    {"ttl", &ttl, "granted TTL, in ticks of real time"},
    {"units", &units, "checkpoint time units per tick"},
    {"slowest", &slowest, "minimum steps of a member's clock per tick"},
    {"fastest", &fastest, "maximum steps per tick; fastest / units is 1 + rho"},
    {"log", &logMax, "maximum log entries after the first grant"},
    {"terms", &termMax, "maximum term"},
    {"renewals", &renewalMax, "maximum renewals in flight; the total is unbounded"},
    {"members", &members, "voters and learners, 3 or 4"},
    {"voters", &voters, "initial number of voters"},
    {"changes", &changes, "maximum entries that promote a learner or demote a voter"},
    {"expires", &expires, "maximum expire entries"},
    {"checkpoints", &checkpoints, "maximum checkpoint entries"},
    {"clears", &clears, "maximum clear entries"},
    {"empties", &empties, "maximum empty entries besides each leader's first"},
    {"revokes", &revokes, "maximum revoke entries"},
    {"puts", &endingPuts, "maximum puts that detach the lease's last key, which ends the lease"},
    {"grants", &grants, "maximum grants of the same ID after a revoke or a put"},
    {"countdowns", &countdowns, "1: every member counts down from a checkpoint; 0: the countdown starts at promotion"},
    {"transfers", &transfers, "maximum members that hold a transferred TTL at once; the total is unbounded"},
    {"selfTransfers", &selfTransfers, "1: a leader may transfer to itself, too"},
    {"lag", &lag, "1: members apply committed entries at any later time; 0: followers apply them immediately"},
    {"outbox", &outbox, "1: a decision may wait before it enters the log"},
    {"lateResponses", &lateResponses, "1: a response is sent at any time after the step that decided it"},
    {"raiseOnArrival", &raiseOnArrival, "1: a renewal in flight raises the deadline when it arrives"},
    {"transferFirst", &transferFirst, "1: a TTL transfer also takes precedence over a checkpoint"},
    {"load", &load, "1: empty entries are clients' long commands, and L4 and L12 are checked; needs exact clocks"},
    {"followerCommits", &followerCommits, "1: a follower commits what the leader has announced as durable, and acks may be late"},
    {"forwards", &forwards, "1: renewals are forwarded by followers, and take any time to reach the leader"},
    {"bits", &bits, "capacity for 2^bits states, of 14 bytes each"},
    {"seconds", &seconds, "time limit"},
    {"trace", &trace, "0: do not print the steps to a violation"},
};

// ── Guards: `without=name` removes one ──────────────────────────────────────────────────────────────────────────────────────────

enum Guard {
  ROUND, FRESH_ROUND, OWN_ENTRY, READ_INDEX, GRANT_INDEX, CLEAR_COMMITTED, CLEAR_STAMP,
  PENDING_EXPIRE, PENDING_CHECKPOINT, PENDING_REVOKE, ACTIVE_CHECKPOINT, RECHECK, LEADERSHIP, ONE_STEP, LATER_DEADLINE,
  PROMOTION, DEMOTION, STAMP, DECISION, MARGIN,
  COUNTDOWN_CLEARED, COUNTDOWN_START, COUNTDOWN_AT_APPLY,
  PAUSE, PAUSE_COMMITTED, LAST_ENTRY, LAST_TERM, TRANSFER_STAMP, TRANSFER_RAISED,
  ONE_CHANGE, OWN_FIRST, LEARNER_ROUNDS, LEARNER_COMMITS, NEWEST_VOTERS, VOTERS_AT_END, DIRECTORY,
  CLOCK_RUNS, EXPIRY_FIRST, EXPIRY_OVERLAPS, WAITING_RENEWAL, TTL_FROM_RESPONSE,
  ANNOUNCED_INDEX, ANNOUNCE_QUORUM, ANNOUNCED_TERM, FORWARD_TERM, FORWARD_QUORUM,
  GUARDS
};
struct GuardText {
  const char* name;
  const char* meaning;
};
static const GuardText guardTexts[GUARDS] = {
    {"round", "a renewal waits for a quorum round"},
    {"freshRound", "... that began after it arrived"},
    {"ownEntry", "... and for the leader's first entry to be applied"},
    {"readIndex", "... and for a put that was committed when it arrived to be applied"},
    {"grantIndex", "the response TTL 0 waits for a grant that was committed when the renewal arrived"},
    {"clearCommitted", "a clear voids a checkpoint once it is committed, not when it is appended"},
    {"clearStamp", "... and only a checkpoint of its own stamp"},
    {"pendingExpire", "no renewal while an expire is pending"},
    {"pendingCheckpoint", "no renewal while a checkpoint is pending"},
    {"pendingRevoke", "a renewal waits for a revoke that was proposed before it arrived"},
    {"activeCheckpoint", "no renewal while the lease has an applied checkpoint"},
    {"recheck", "a clear only removes the checkpoint: the renewal is checked again"},
    {"leadership", "a pending renewal is dropped when leadership is lost"},
    {"oneStep", "the check and the new deadline are one step"},
    {"laterDeadline", "a renewal never makes a deadline earlier"},
    {"promotion", "deadlines are set when the leader's first entry is applied, not at the election"},
    {"demotion", "deadlines are discarded when leadership is lost"},
    {"stamp", "expire and checkpoint apply only to the stamp they were proposed for"},
    {"decision", "a decision counts before it is in the log"},
    {"margin", "durations are multiplied by 1 + rho"},
    {"countdownCleared", "a clear ends the countdown of a checkpoint"},
    {"countdownStart", "a countdown runs from its own checkpoint, not from the entry applied before it"},
    {"countdownAtApply", "a countdown runs from the apply, not from the arrival in the log"},
    {"pause", "no renewal after a TTL transfer"},
    {"pauseCommitted", "... until a later entry is committed, not only appended"},
    {"lastEntry", "a TTL transfer counts only if the log before the new term ends with its entry"},
    {"lastTerm", "... of the same term, not only the same index"},
    {"transferStamp", "a TTL transfer counts only for the stamp it names"},
    {"transferRaised", "a transferred TTL includes renewals in flight"},
    {"oneChange", "a membership change waits until the previous one is committed"},
    {"ownFirst", "... and until an entry of the leader's own term is committed"},
    {"learnerRounds", "learners do not count when a round is confirmed"},
    {"learnerCommits", "... nor when an entry is committed"},
    {"newestVoters", "a round counts the newest voters, not those of the leader's election"},
    {"votersAtEnd", "... nor those at the renewal's arrival"},
    {"directory", "a member whose directory is lost never rejoins"},
    {"clockRuns", "deadlines approach while the leader applies entries"},
    {"expiryFirst", "an expire that is due is proposed before any client's command"},
    {"expiryOverlaps", "... even if a checkpoint of the lease is pending"},
    {"waitingRenewal", "no expire while a renewal waits for an entry"},
    {"ttlFromResponse", "... and that renewal's TTL counts from its response"},
    {"announcedIndex", "the read index covers the entries that followers may have committed"},
    {"announceQuorum", "the leader announces its durable index only to a follower with which it is a quorum"},
    {"announcedTerm", "a follower commits by itself only an entry of the current term"},
    {"forwardTerm", "a forwarded renewal confirms the leader only if it was sent in the leader's term"},
    {"forwardQuorum", "... by a follower with which the leader is a quorum"},
};
static bool removed[GUARDS];
static inline bool enabled(Guard guard) { return !removed[guard]; }

/** Whether all members are voters and the membership never changes. */
static bool isStatic() { return changes == 0 && voters == members && members == 3; }

// ── State ───────────────────────────────────────────────────────────────────────────────────────────────────────────────────────

enum Kind { NOTHING, EMPTY, EXPIRE, CHECKPOINT, CLEAR, REVOKE, GRANT, VOTERS, PUT };
static const char* const kindNames[] = {"-", "empty", "expire", "checkpoint", "clear", "revoke", "grant", "voters", "put"};

/** A set of members: bit n is member n. */
using Set = u8;

/** In a VOTERS entry, `remaining` holds the new set of voters. */
struct Entry {
  u16 kind : 4, term : 3, stamp : 3, remaining : 4, padding : 2;
};
static Entry entry(Kind kind, int term, int stamp = 0, int remaining = 0) {
  return Entry{u16(kind), u16(term), u16(stamp), u16(remaining), 0};
}
static bool same(Entry a, Entry b) { return memcmp(&a, &b, sizeof a) == 0; }

/** The replicated state of the lease. `generation` counts the grants of its ID, from 0. Every grant and clear issues a new stamp. */
struct Lease {
  u8 isLive, stamp, stamps, generation, grantCount, remaining;
};

/** A renewal in flight at a member that was the leader when it arrived. */
struct Renewal {
  u8 inFlight, term, confirmed, own;
  /** Ticks until send time + TTL, in real time and on the member's clock. */
  u8 left, localLeft;
  /** The oldest generation that it may renew, and a bit set of the generations that expired before send time + TTL. */
  u8 minGeneration, ended;
  /** Used only with a removed guard or late responses: its clear (index + 1, or DONE), whether it was checked, and for which generation. */
  u8 cleared, checked, generation;
  /** The members that have acknowledged its unconfirmed round. Without the guard votersAtEnd, also the voters at its arrival. */
  Set acks : 4, firstVoters : 4;
  /** The number of entries that must be applied first, or 0 once they are. */
  u8 readIndex;
  /** The same count for a response with TTL 0, and whether the lease existed when the renewal arrived. */
  u8 grantIndex, existed;
  /** Used only with `load`: whether the leader found that it must wait for an entry. */
  u8 waits;
  /** Set until a forwarded renewal reaches the leader. `acks` then holds its follower. */
  u8 inTransit;
};
constexpr int DONE = 15;

/** A transferred remaining TTL. The sender's log had `index` entries, the last of them from `term`. */
struct TtlTransfer {
  u8 received, index, term, stamp, left;
};

struct Member {
  Entry log[logCapacity];
  Entry queued;
  u8 length, applied, committed, term;
  /** Whether it acts as leader; whether it is promoted; the remaining TTL on its clock, with and without unacknowledged renewals. */
  u8 leads, promoted, deadline, ackedDeadline;
  /** Whether the lease has a checkpoint, and its remaining TTL on this member's clock. */
  u8 hasCountdown, countdown;
  TtlTransfer transfer;
  /** The applied count at which acknowledgements resume after a transfer, and whether a successor used the transferred TTL. */
  u8 pausedUntil, transferUsed;
  u8 earlierRound, sinceApply, arrived[logCapacity];
  Renewal renewals[renewalCapacity];
  /** The log length that each member has acknowledged to this leader, or 0 once that is committed. */
  u8 match[memberCapacity];
  /** Used only with `load`: the ticks of real time until this primary should expire the lease. No rule reads it. */
  u8 realLeft;
  /** The longest log that this leader has announced as durable, and that this follower was told of; 0 once it is committed. */
  u8 announced, leaderDurable;
};

struct State {
  /** For each generation, the ticks until the latest acknowledged send time + TTL. */
  u8 guaranteed[2];
  /** The entries stored on a quorum, which any member may apply from then on. */
  Lease chosen;
  u8 chosenLength, chosenTerm;
  u8 expires, checkpoints, clears, empties, revokes, puts, grants, changes, padding;
  Set firstVoters;
  /** Must be the last field, because the fingerprint covers only the first `members` elements. */
  Member member[memberCapacity];

  Member* begin() { return member; }
  Member* end() { return member + members; }
  const Member* begin() const { return member; }
  const Member* end() const { return member + members; }
};
static_assert(std::has_unique_object_representations_v<State>, "states are compared by their bytes");

// ── Properties ──────────────────────────────────────────────────────────────────────────────────────────────────────────────────

static const char* const propertyNames[] = {"L1", "L2", "L3", "L4", "L8", "L12", "R4"};
enum Property { L1, L2, L3, L4, L8, L12, R4, PROPERTIES };
static bool isChecked[PROPERTIES] = {true, true, true, true, true, true, true};
static const char* violation;
static Property violatedProperty;
static void violate(Property property, const char* text) {
  if (violation != nullptr || !isChecked[property]) return;
  violation = text;
  violatedProperty = property;
}

// ── Time: a tick is `units` long, and between `slowest` and `fastest` steps of a clock ──────────────────────────────────────────

/** Returns a number of steps that lasts at least this many units, even on the fastest clock. */
static int addDrift(int left) { return enabled(MARGIN) ? (left * fastest + units - 1) / units : left; }
/** Rounded up. */
static int removeDrift(int steps) { return enabled(MARGIN) ? (steps * units + fastest - 1) / fastest : steps; }
static int grantedSteps() { return addDrift(ttl * units); }

// ── The replicated lease ────────────────────────────────────────────────────────────────────────────────────────────────────────

static const Lease firstLease = {1, 0, 1, 0, 1, 0};

/** True if the entry took effect. */
static bool apply(Lease& lease, Entry e) {
  bool stampMatches = lease.isLive && lease.stamp == e.stamp;
  bool applies = lease.isLive && (stampMatches || !enabled(STAMP));
  switch (e.kind) {
    case EXPIRE:
      if (applies) lease.isLive = lease.remaining = 0;
      return applies;
    case CHECKPOINT:
      if (applies) lease.remaining = e.remaining;
      return applies;
    case CLEAR:
      if (stampMatches) lease.remaining = 0, lease.stamp = lease.stamps++;
      return stampMatches;
    case PUT:
    case REVOKE: {
      bool wasLive = lease.isLive;
      lease.isLive = lease.remaining = 0;
      return wasLive;
    }
    case GRANT:
      if (lease.isLive || lease.grantCount == 2) return false;
      lease = Lease{1, lease.stamps, u8(lease.stamps + 1), lease.grantCount, u8(lease.grantCount + 1), 0};
      return true;
  }
  return false;
}
static Lease leaseAt(const Member& m, int length) {
  Lease lease = firstLease;
  for (int i = 0; i < length; i++) apply(lease, m.log[i]);
  return lease;
}

// ── Raft ────────────────────────────────────────────────────────────────────────────────────────────────────────────────────────

static int lastTerm(const Member& m, int length) { return length > 0 ? m.log[length - 1].term : 1; }

/** The position of the first entry of the member's own term. */
static int termStart(const Member& m) {
  int at = m.length;
  while (at > 0 && m.log[at - 1].term == m.term) at--;
  return at;
}

/** Whether an entry of the member's own term is applied. The first leader needs none. */
static bool ownApplied(const Member& m) { return m.term == 1 || m.applied > termStart(m); }

static bool hasChosen(const State& s, const Member& m) {
  return m.length >= s.chosenLength && lastTerm(m, s.chosenLength) == s.chosenTerm;
}

/** The length of the chosen prefix of its log. */
static int chosenIn(const State& s, const Member& m) {
  if (hasChosen(s, m)) return s.chosenLength;
  const Member* source = std::find_if(s.begin(), s.end(), [&](const Member& other) { return hasChosen(s, other); });
  int at = 0;
  if (source == s.end()) violate(R4, "no member has the chosen entries");
  else while (at < s.chosenLength && at < m.length && same(m.log[at], source->log[at])) at++;
  return at;
}

/** The newest voters in its log, committed or not. */
static Set votersOf(const State& s, const Member& m, int length) {
  for (int at = length; at-- > 0;)
    if (m.log[at].kind == VOTERS) return m.log[at].remaining;
  return s.firstVoters;
}
static Set votersOf(const State& s, const Member& m) { return votersOf(s, m, m.length); }
static int size(Set set) { return __builtin_popcount(set); }
static bool isQuorum(Set voters, Set set, bool learnersToo = false) { return 2 * size(learnersToo ? set : set & voters) > size(voters); }

/** Marks a member's first `length` entries as chosen, that is, stored on a quorum. */
static void choose(State& s, Member& by, int length) {
  if (by.leads) by.committed = std::max<int>(by.committed, length);
  if (chosenIn(s, by) < std::min<int>(length, s.chosenLength)) violate(R4, "two entries are chosen for one index");
  for (; s.chosenLength < length; s.chosenLength++) {
    Entry e = by.log[s.chosenLength];
    Lease before = s.chosen;
    bool effective = apply(s.chosen, e);
    s.chosenTerm = e.term;
    if (!effective) continue;
    if ((e.kind == EXPIRE || e.kind == CHECKPOINT) && e.stamp != before.stamp) violate(L8, "an entry took effect despite a stale stamp");
    if (e.kind == EXPIRE) {
      if (s.guaranteed[before.generation] > 0) violate(L1, "an expire is applied before an acknowledged send time + TTL");
      for (Member& m : s)
        for (Renewal& r : m.renewals)
          if (r.inFlight && r.left > 0) r.ended |= 1 << before.generation;
    }
    if (!s.chosen.isLive) s.guaranteed[before.generation] = 0;
    if (e.kind == GRANT) s.guaranteed[s.chosen.generation] = ttl;
  }
}

/** Commits what a quorum has acknowledged, if its last entry is of the leader's own term. */
static void commit(State& s, int n) {
  Member& m = s.member[n];
  for (int length = m.length; length > m.committed && m.log[length - 1].term == m.term; length--) {
    Set holders = 1 << n;
    for (int f = 0; f < members; f++) holders |= (m.match[f] >= length) << f;
    if (isQuorum(votersOf(s, m), holders, !enabled(LEARNER_COMMITS))) choose(s, m, length);
  }
  for (u8& match : m.match)
    if (match <= m.committed) match = 0;
  if (m.announced <= m.committed) m.announced = 0;
}

static void loseLeadership(Member& m) {
  m.leads = m.committed = m.pausedUntil = m.transferUsed = m.earlierRound = m.realLeft = m.announced = 0;
  m.queued = entry(NOTHING, 0);
  for (u8& match : m.match) match = 0;
  if (enabled(DEMOTION)) m.promoted = m.deadline = m.ackedDeadline = 0;
  if (!enabled(LEADERSHIP)) return;
  for (Renewal& r : m.renewals)
    if (!r.checked) r = Renewal{};
}

/** Updates a member that responds to a message of this term. */
static void follow(Member& m, int term) {
  if (m.term >= term) return;
  if (m.leads) loseLeadership(m);
  m.term = term;
  m.leaderDurable = 0;
}

// ── Deadlines ───────────────────────────────────────────────────────────────────────────────────────────────────────────────────

/** A transferred TTL applies to the lease as it was at the end of the previous term. */
static bool mayUseTransfer(const Member& m, const Lease& lease) {
  int start = termStart(m);
  if (!m.transfer.received) return false;
  if (enabled(TRANSFER_STAMP) && m.transfer.stamp != lease.stamp) return false;
  if (!enabled(LAST_ENTRY)) return true;
  return m.transfer.index == start && (!enabled(LAST_TERM) || m.transfer.term == lastTerm(m, start));
}

/** The new leader's deadline, in steps of its own clock from now. */
static int firstDeadline(const Member& m, const Lease& lease) {
  if (!lease.isLive) return 0;
  if (transfers && transferFirst && mayUseTransfer(m, lease)) return m.transfer.left;
  if (countdowns && m.hasCountdown) return m.countdown;
  if (lease.remaining) return addDrift(lease.remaining);
  if (transfers && mayUseTransfer(m, lease)) return m.transfer.left;
  return grantedSteps();
}

static void promote(State& s, Member& m) {
  Lease lease = leaseAt(m, m.applied);
  m.promoted = 1;
  m.deadline = m.ackedDeadline = firstDeadline(m, lease);
  if (load) m.realLeft = m.deadline;
  if (mayUseTransfer(m, lease))
    for (Member& other : s) other.transferUsed |= other.pausedUntil && other.term == m.transfer.term;
  // A deposed leader may be promoted late, but its entries can no longer be chosen.
  bool newest = m.term >= s.chosenTerm && s.chosen.isLive && s.chosen.generation == lease.generation;
  if (lease.isLive && newest && m.deadline < s.guaranteed[lease.generation] * fastest)
    violate(L3, "a new leader's deadline is before an acknowledged send time + TTL");
}

/** Each member records on its own clock when it applied a checkpoint. */
static void updateCountdown(Member& m, int at, const Lease& after) {
  Entry e = m.log[at];
  if (e.kind == CHECKPOINT) {
    int full = addDrift(after.remaining);
    m.hasCountdown = 1;
    m.countdown = !enabled(COUNTDOWN_AT_APPLY) ? m.arrived[at] : !enabled(COUNTDOWN_START) ? std::max(0, full - m.sinceApply) : full;
  } else if (e.kind != CLEAR || enabled(COUNTDOWN_CLEARED)) {
    m.hasCountdown = m.countdown = 0;
  }
}

static void applyTo(State& s, Member& m, int length) {
  int ownFirst = m.leads ? termStart(m) : -1;
  while (m.applied < length) {
    int at = m.applied++;
    Lease before = leaseAt(m, at), after = before;
    bool effective = apply(after, m.log[at]);
    if (effective && countdowns) updateCountdown(m, at, after);
    if (m.promoted && effective && m.log[at].kind == GRANT) m.deadline = m.ackedDeadline = grantedSteps();
    if (m.promoted && effective && m.log[at].kind == GRANT && load) m.realLeft = ttl;
    if (m.promoted && !after.isLive) m.deadline = m.ackedDeadline = m.realLeft = 0;
    for (Renewal& r : m.renewals)
      if (r.inFlight && r.cleared == at + 1) r.cleared = effective ? DONE : 0;
    if (at != ownFirst || m.term == 1) continue;
    if (enabled(PROMOTION)) promote(s, m);
    for (Renewal& r : m.renewals)
      if (r.inFlight && r.term == m.term) r.own = 1;
  }
  if (!enabled(COUNTDOWN_START)) m.sinceApply = 0;
  for (Renewal& r : m.renewals) {
    if (m.applied >= r.readIndex) r.readIndex = 0;
    if (m.applied >= r.grantIndex) r.grantIndex = 0;
  }
  if (m.applied >= m.pausedUntil) m.pausedUntil = m.transferUsed = 0;
}

static void lead(State& s, int n, int term) {
  Member& m = s.member[n];
  if (m.leads) loseLeadership(m);
  m.term = term;
  m.leads = 1;
  m.leaderDurable = 0;
  m.committed = chosenIn(s, m);
  if (m.committed < s.chosenLength) violate(R4, "a leader lacks a chosen entry");
  m.log[m.length++] = entry(EMPTY, term);
  if (!enabled(PROMOTION)) promote(s, m);
  commit(s, n);
}

// ── Acknowledging ───────────────────────────────────────────────────────────────────────────────────────────────────────────────

/** A clear of the lease is committed and not yet applied. Every later leader applies it before it sets a deadline. */
static bool hasCommittedClear(const Member& m, const Lease& lease) {
  for (int i = m.applied; i < (enabled(CLEAR_COMMITTED) ? m.committed : m.length); i++)
    if (m.log[i].kind == CLEAR && (m.log[i].stamp == lease.stamp || !enabled(CLEAR_STAMP))) return true;
  return false;
}

/** Requires that the lease has no checkpoint and no expire or transfer is pending. Other entries may be unapplied. */
static bool mayAcknowledge(const Member& m, const Renewal& r, const Lease& lease) {
  int reached = enabled(PAUSE_COMMITTED) ? m.committed : m.length;
  if (reached < m.pausedUntil || m.applied < r.readIndex) return false;
  bool permitted = hasCommittedClear(m, lease) || (!enabled(RECHECK) && r.cleared == DONE);
  if (enabled(ACTIVE_CHECKPOINT) && lease.remaining && !permitted) return false;
  auto decided = [&](Entry e) {
    // Decisions about a generation are discarded when it is revoked.
    if (lease.generation > 0 && e.stamp != lease.stamp) return false;
    return (e.kind == EXPIRE && enabled(PENDING_EXPIRE)) || (e.kind == CHECKPOINT && enabled(PENDING_CHECKPOINT) && !permitted);
  };
  for (int i = m.applied; i < m.length; i++)
    if (decided(m.log[i])) return false;
  return !enabled(DECISION) || !decided(m.queued);
}

static void acknowledge(State& s, Renewal& r, int generation) {
  if (generation < r.minGeneration) violate(L2, "a renewal sent after the lease's end is acknowledged");
  if (r.ended >> generation & 1) violate(L1, "a renewal is acknowledged, and the lease was ended before its send time + TTL");
  if (s.chosen.isLive && s.chosen.generation == generation) s.guaranteed[generation] = std::max(s.guaranteed[generation], r.left);
  r = Renewal{};
}

/** The members whose acknowledgements count for a leader's round. */
static Set roundVoters(const State& s, const Member& m, const Renewal& r) {
  if (!enabled(VOTERS_AT_END)) return r.firstVoters;
  return votersOf(s, m, enabled(NEWEST_VOTERS) ? m.length : termStart(m));
}

/** Confirms the round of a renewal once a quorum has acknowledged it. */
static void completeRound(const State& s, const Member& m, Renewal& r) {
  if (!isQuorum(roundVoters(s, m, r), r.acks | 1 << (&m - s.member), !enabled(LEARNER_ROUNDS))) return;
  r.confirmed = 1;
  r.acks = r.firstVoters = 0;
}

/** A client sends a renewal that will reach this leader. */
static Renewal& sendRenewal(const State& s, Member& m) {
  Renewal& r = *std::find_if(m.renewals, m.renewals + renewalCapacity, [](const Renewal& each) { return !each.inFlight; });
  r.inFlight = 1, r.term = m.term, r.left = ttl;
  r.existed = s.chosen.isLive;
  r.minGeneration = s.chosen.isLive ? s.chosen.generation : s.chosen.grantCount;
  return r;
}

static void receiveRenewal(const State& s, Member& m, Renewal& r) {
  r.confirmed = (!enabled(FRESH_ROUND) && m.earlierRound) || (!enabled(FORWARD_QUORUM) && r.inTransit);
  r.inTransit = 0, r.own = ownApplied(m), r.localLeft = grantedSteps();
  // It waits only for entries that revoke or grant this lease.
  int readIndex = std::max<int>(m.committed, enabled(ANNOUNCED_INDEX) ? m.announced : 0);
  for (int i = m.applied; i < m.length; i++) {
    if (m.log[i].kind == REVOKE && enabled(PENDING_REVOKE)) r.readIndex = i + 1;
    if (m.log[i].kind == PUT && i < readIndex && enabled(READ_INDEX)) r.readIndex = i + 1;
    if (m.log[i].kind == GRANT && i < readIndex && enabled(GRANT_INDEX)) r.grantIndex = i + 1;
  }
  if (!enabled(VOTERS_AT_END)) r.firstVoters = votersOf(s, m);
  if (enabled(ROUND) && !r.confirmed) completeRound(s, m, r);
  // If its follower and the leader are no quorum, it needs a whole round.
  r.acks = 0;
  if (!raiseOnArrival || !m.promoted || !leaseAt(m, m.applied).isLive) return;
  m.deadline = std::max<int>(m.deadline, grantedSteps());
  if (load) m.realLeft = ttl;
}

static void renew(Member& m, int steps) {
  m.ackedDeadline = enabled(LATER_DEADLINE) ? std::max<int>(m.ackedDeadline, steps) : steps;
  m.deadline = enabled(LATER_DEADLINE) ? std::max<int>(m.deadline, steps) : steps;
}

/** Sets the deadline for a renewal that is acknowledged. */
static void renew(Member& m, const Renewal& r) {
  renew(m, r.waits && enabled(TTL_FROM_RESPONSE) ? grantedSteps() : r.localLeft);
  if (load) m.realLeft = std::max<int>(m.realLeft, r.waits ? ttl : r.left);
}

static bool hasWaitingRenewal(const Member& m) {
  return std::any_of(m.renewals, m.renewals + renewalCapacity, [](const Renewal& r) { return r.waits && !r.checked; });
}

// ── Steps ───────────────────────────────────────────────────────────────────────────────────────────────────────────────────────

/** Whether a transferred TTL can still be used, by a later leader with a matching log or by one that is not yet promoted. */
static bool isTransferUsable(const State& s, const Member& m) {
  const TtlTransfer& transfer = m.transfer;
  if (!transfer.received || !enabled(LAST_ENTRY)) return transfer.received;
  if (m.leads && !m.promoted && transfer.index == termStart(m)) return true;
  if (transfer.index < s.chosenLength) return false;
  if (!enabled(LAST_TERM)) return true;
  auto ends = [&](const Member& other) { return other.length >= transfer.index && lastTerm(other, transfer.index) == transfer.term; };
  return transfer.term >= s.chosenTerm && std::any_of(s.begin(), s.end(), ends);
}

/** The log prefix that a follower can know to be chosen. It excludes entries missing from a leader that it would still follow. */
static int knownIn(const State& s, const Member& m) {
  int known = chosenIn(s, m);
  for (int n = 0; n < members && !isStatic(); n++)
    if (s.member[n].leads && s.member[n].term >= m.term) known = std::min(known, chosenIn(s, s.member[n]));
  return known;
}

/** Runs after every step: applies immediate effects and clears irrelevant fields, which reduces the number of distinct states. */
static void normalize(State& s) {
  for (Member& m : s) {
    if (!lag && !m.leads) applyTo(s, m, std::max<int>(m.applied, knownIn(s, m)));
    if (m.leaderDurable <= m.applied) m.leaderDurable = 0;
    if (!isTransferUsable(s, m)) m.transfer = TtlTransfer{};
    if (enabled(COUNTDOWN_AT_APPLY)) continue;
    for (int i = 0; i < logCapacity; i++)
      if (i < m.applied || i >= m.length) m.arrived[i] = 0;
  }
  // A transfer that can no longer be used is treated as never sent.
  for (Member& m : s) {
    auto received = [&](const Member& other) { return other.transfer.received && other.transfer.term >= m.term; };
    if (!m.transferUsed && std::none_of(s.begin(), s.end(), received)) m.pausedUntil = 0;
  }
}

static bool tracing;
static std::string names = "ABCD";
static std::string nameAll(Set set) {
  std::string text;
  for (int n = 0; n < members; n++)
    if (set >> n & 1) text += names[n];
  std::sort(text.begin(), text.end());
  return text.empty() ? "itself" : text;
}

/** Calls `visit` with each successor state and, while tracing, a description of the step. */
template <class Visit>
static void forEachStep(const State& s, Visit visit) {
  auto step = [&](auto change, auto describeStep) {
    State next = s;
    violation = nullptr;
    change(next);
    normalize(next);
    visit(next, tracing ? describeStep(next) : std::string());
  };
  auto name = [](int n) { return std::string(1, names[n]); };
  auto number = [](int n) { return std::to_string(n); };

  // Time passes. Clocks that nothing reads are not advanced.
  bool timeMatters = s.guaranteed[0] || s.guaranteed[1];
  int least[memberCapacity] = {}, most[memberCapacity] = {};
  for (int n = 0; n < members; n++) {
    const Member& m = s.member[n];
    bool read = m.deadline || m.realLeft || m.countdown || m.transfer.left || (!enabled(COUNTDOWN_START) && m.sinceApply < grantedSteps());
    for (u8 left : m.arrived) read |= left > 0;
    for (const Renewal& r : m.renewals) read |= r.localLeft > 0, timeMatters |= r.left > 0;
    least[n] = read ? slowest : 0;
    most[n] = read ? fastest : 0;
    timeMatters |= read;
  }
  if (timeMatters)
    for (int a = least[0]; a <= most[0]; a++)
      for (int b = least[1]; b <= most[1]; b++)
        for (int c = least[2]; c <= most[2]; c++)
          for (int d = least[3]; d <= most[3]; d++) {
            const int steps[memberCapacity] = {a, b, c, d};
            step(
                [&](State& t) {
                  auto decrease = [](u8& left, int by) { left = std::max(0, left - by); };
                  for (u8& left : t.guaranteed) decrease(left, 1);
                  for (int n = 0; n < members; n++) {
                    Member& m = t.member[n];
                    bool isPaused = !enabled(CLOCK_RUNS) && m.applied < m.committed;
                    for (u8* left : {&m.deadline, &m.ackedDeadline}) decrease(*left, isPaused ? 0 : steps[n]);
                    for (u8* left : {&m.countdown, &m.transfer.left}) decrease(*left, steps[n]);
                    decrease(m.realLeft, 1);
                    for (u8& left : m.arrived) decrease(left, steps[n]);
                    for (Renewal& r : m.renewals) decrease(r.left, 1), decrease(r.localLeft, steps[n]);
                    if (!enabled(COUNTDOWN_START)) m.sinceApply = std::min(grantedSteps(), m.sinceApply + steps[n]);
                  }
                },
                [&](State&) {
                  std::string text = "a tick; clocks:";
                  for (int n = 0; n < members; n++) text += " " + name(n) + " +" + number(steps[n]);
                  return text;
                });
          }

  // An election can happen at any time. This covers timeouts, transfers, pauses and partitions.
  int newest = 0, inFlightCount = 0, transferCount = 0;
  for (const Member& m : s) {
    transferCount += m.transfer.received;
    newest = std::max<int>(newest, m.term);
    for (const Renewal& r : m.renewals) inFlightCount += r.inFlight;
  }
  for (int n = 0; n < members; n++) {
    const Member& m = s.member[n];
    Set voting = votersOf(s, m), eligible = 0;
    for (int v = 0; v < members; v++) {
      int candidateTerm = lastTerm(m, m.length), voterTerm = lastTerm(s.member[v], s.member[v].length);
      eligible |= (v != n && (candidateTerm > voterTerm || (candidateTerm == voterTerm && m.length >= s.member[v].length))) << v;
    }
    if (newest == termMax || m.length == logMax || !(voting >> n & 1)) continue;
    for (Set votes = 0; votes < 1 << members; votes++) {
      if ((votes & voting & eligible) != votes || size(votes) != size(voting) / 2) continue;
      step(
          [&](State& t) {
            for (int v = 0; v < members; v++)
              if (votes >> v & 1) follow(t.member[v], newest + 1);
            lead(t, n, newest + 1);
          },
          [&](State&) { return name(n) + " is elected in term " + number(newest + 1) + " by " + nameAll(votes); });
    }
  }

  for (int n = 0; n < members; n++) {
    const Member& m = s.member[n];
    auto change = [&](auto what) { return [n, what](State& t) { what(t, t.member[n]); }; };
    auto label = [&](std::string text) { return [&, text](State&) { return name(n) + " " + text; }; };

    // A restart loses the volatile state, and restarts the countdown of a checkpoint.
    if (m.leads || m.transfer.received || m.hasCountdown || (lag && m.applied))
      for (int persisted = lag ? 0 : m.applied; persisted <= m.applied; persisted++)
        step(change([&](State&, Member& u) {
               if (u.leads) loseLeadership(u);
               u.transfer = TtlTransfer{};
               u.applied = persisted;
               u.hasCountdown = countdowns && leaseAt(u, persisted).remaining > 0;
               u.countdown = u.hasCountdown ? addDrift(leaseAt(u, persisted).remaining) : 0;
               for (int i = 0; i < logCapacity && !enabled(COUNTDOWN_AT_APPLY); i++) u.arrived[i] = addDrift(u.log[i].remaining);
             }),
             label("restarts"));

    if (!enabled(DIRECTORY))
      step(change([&](State&, Member& u) { u = Member{}, u.term = 1; }), label("loses its directory and rejoins"));

    // A follower applies entries, if applies may lag.
    if (lag && !m.leads && m.applied < knownIn(s, m))
      step(change([&](State& t, Member& u) { applyTo(t, u, u.applied + 1); }), label("applies entry " + number(m.applied + 1)));

    // A follower commits by itself, at any time in its term. The leader may have been replaced.
    int durable = std::min(m.leaderDurable, m.length);
    if (durable > 0 && (m.log[durable - 1].term == m.term || !enabled(ANNOUNCED_TERM)))
      step(change([&](State& t, Member& u) { choose(t, u, durable); }), label("commits up to entry " + number(durable)));

    if (!m.leads) continue;
    step(change([](State&, Member& u) { loseLeadership(u); }), label("steps down"));

    // The leader replicates part of its log to another member.
    for (int f = 0; f < members; f++) {
      const Member& other = s.member[f];
      if (f == n || other.term > m.term) continue;
      int known = 0;
      while (known < other.length && known < m.length && same(other.log[known], m.log[known])) known++;
      auto receiveAck = [&](State& t, Member& u, int length) { u.match[f] = u.log[length - 1].term == u.term ? length : 0, commit(t, n); };
      for (int length = known + 1; length <= m.length; length++)
        step(change([&](State& t, Member& u) {
               Member& g = t.member[f];
               follow(g, u.term);
               if (g.applied > known) violate(R4, "an applied entry is replaced");
               for (int i = known; i < logCapacity; i++) {
                 g.log[i] = i < length ? u.log[i] : entry(NOTHING, 0);
                 if (!enabled(COUNTDOWN_AT_APPLY)) g.arrived[i] = addDrift(g.log[i].remaining);
               }
               g.length = length;
               if (!followerCommits) receiveAck(t, u, length);
             }),
             label("sends " + name(f) + " its log up to entry " + number(length)));
      if (followerCommits && other.term == m.term && known > m.committed)
        step(change([&](State& t, Member& u) { receiveAck(t, u, known); }), label("gets an ack of its log from " + name(f)));
    }

    // The leader applies committed entries. Its first entry and all earlier ones are applied in one step.
    int next = m.promoted || lag ? m.applied + 1 : termStart(m) + 1;
    if (next <= m.committed)
      step(change([&](State& t, Member& u) { applyTo(t, u, next); }), [&](State&) {
        return name(n) + " applies up to entry " + number(next) + (next == termStart(m) + 1 && m.term > 1 ? ", and is promoted" : "");
      });

    // The leader proposes. A command in the outbox is appended only by the leader that decided it, in the same term.
    Lease lease = leaseAt(m, m.applied);
    bool hasCapacity = m.length < logMax;
    auto append = [&](State& t, Member& u, Entry e) {
      if (e.kind == EXPIRE && (u.realLeft > 0 || hasWaitingRenewal(u))) violate(L12, "a lease expires because its renewal had to wait");
      u.log[u.length++] = e;
      commit(t, n);
      if (!enabled(COUNTDOWN_AT_APPLY)) u.arrived[u.length - 1] = addDrift(e.remaining);
    };
    auto propose = [&](Entry e, u8 State::* count) {
      std::string text = kindNames[e.kind] + (e.remaining ? " of " + number(e.remaining) : std::string());
      if (hasCapacity) step(change([&](State& t, Member& u) { (t.*count)++, append(t, u, e); }), label("appends " + text));
      if (outbox && m.queued.kind == NOTHING && (e.kind == EXPIRE || e.kind == CHECKPOINT))
        step(change([&](State& t, Member& u) { (t.*count)++, u.queued = e; }), label("decides " + text));
    };
    if (hasCapacity && m.queued.kind != NOTHING)
      step(change([&](State& t, Member& u) { append(t, u, u.queued), u.queued = entry(NOTHING, 0); }), label("appends the queued command"));
    bool expirePending = false, checkpointPending = false, clearPending = false;
    for (int i = m.applied; i < m.length; i++) {
      expirePending |= m.log[i].kind == EXPIRE;
      checkpointPending |= m.log[i].kind == CHECKPOINT;
      clearPending |= m.log[i].kind == CLEAR;
    }
    bool mayExpire = m.promoted && lease.isLive && m.deadline == 0 && !expirePending && !(enabled(WAITING_RENEWAL) && hasWaitingRenewal(m)) &&
                     (enabled(EXPIRY_OVERLAPS) || !checkpointPending);
    if (mayExpire && s.expires < expires) propose(entry(EXPIRE, m.term, lease.stamp), &State::expires);
    if (m.promoted && lease.isLive) {
      if (m.deadline > 0 && s.checkpoints < checkpoints)
        propose(entry(CHECKPOINT, m.term, lease.stamp, std::min(removeDrift(m.deadline), ttl * units)), &State::checkpoints);
      if (s.clears < clears && hasCapacity && (lease.remaining || checkpointPending)) {
        Entry clear = entry(CLEAR, m.term, lease.stamp);
        if (enabled(RECHECK)) propose(clear, &State::clears);
        for (int k = 0; k < renewalCapacity && !enabled(RECHECK); k++)
          if (m.renewals[k].inFlight && !m.renewals[k].cleared)
            step(change([&](State& t, Member& u) { t.clears++, append(t, u, clear), u.renewals[k].cleared = u.length; }),
                 label("appends clear for a renewal"));
      }
    }
    if (s.empties < empties && !load) propose(entry(EMPTY, m.term), &State::empties);
    // A client's command may take any time to apply, so none may get ahead of an expiry. An expire needs the stamp that a clear issues.
    if (s.empties < empties && load && hasCapacity && !(enabled(EXPIRY_FIRST) && mayExpire && !clearPending))
      step(change([&](State& t, Member& u) {
             if (u.promoted && lease.isLive && u.realLeft == 0 && !expirePending && !clearPending && !hasWaitingRenewal(u))
               violate(L4, "a client's command enters the log after the deadline, and before the expire");
             t.empties++, append(t, u, entry(EMPTY, u.term));
           }),
           label("appends a client's command"));
    if (s.revokes < revokes) propose(entry(REVOKE, m.term), &State::revokes);
    if (s.puts < endingPuts) propose(entry(PUT, m.term), &State::puts);
    if (s.grants < grants && s.revokes + s.puts > 0) propose(entry(GRANT, m.term), &State::grants);

    // The leader adds or removes one voter. Whether a learner is in sync affects only timing and is not modelled.
    Set voting = votersOf(s, m);
    int newestChange = m.length;
    while (newestChange > 0 && m.log[newestChange - 1].kind != VOTERS) newestChange--;
    bool mayChange = (!enabled(ONE_CHANGE) || newestChange <= m.committed) && (!enabled(OWN_FIRST) || m.term == 1 || m.committed > termStart(m));
    for (int f = 0; f < members && mayChange && hasCapacity && s.changes < changes; f++)
      if (f != n)
        step(change([&](State& t, Member& u) {
               t.changes++, append(t, u, entry(VOTERS, u.term, 0, voting ^ 1 << f));
               for (Renewal& r : u.renewals)
                 if (r.inFlight && !r.confirmed && enabled(ROUND)) completeRound(t, u, r);
             }),
             label("appends the voters " + nameAll(voting ^ 1 << f)));

    // The leader announces its durable index, which may overtake the entries.
    for (int f = 0; f < members && followerCommits && mayChange && m.length > m.committed; f++)
      if (f != n && s.member[f].term <= m.term && (isQuorum(voting, 1 << n | 1 << f) || !enabled(ANNOUNCE_QUORUM)))
        step(change([&](State& t, Member& u) { follow(t.member[f], u.term), u.announced = t.member[f].leaderDurable = u.length; }),
             label("announces entry " + number(m.length) + " to " + name(f)));

    // The leader transfers the remaining TTL. A delayed message would only make the receiver's deadline later.
    if (m.promoted && lease.isLive)
      for (int f = 0; f < members; f++)
        if ((f != n || selfTransfers) && transferCount - s.member[f].transfer.received < transfers)
          step(change([&](State& t, Member& u) {
                 int left = removeDrift(enabled(TRANSFER_RAISED) ? u.deadline : u.ackedDeadline);
                 t.member[f].transfer = TtlTransfer{1, u.length, u8(lastTerm(u, u.length)), lease.stamp, u8(addDrift(left))};
                 if (enabled(PAUSE)) u.pausedUntil = u.length + 1;
               }),
               [&](State& t) {
                 return name(n) + " sends TTL " + number(t.member[f].transfer.left) + " to " + name(f) + " at entry " + number(m.length);
               });

    // A renewal arrives without network delay, which is the strictest case.
    if (inFlightCount < renewalMax && !forwards)
      step(change([](State& t, Member& u) { receiveRenewal(t, u, sendRenewal(t, u)); }), label("receives a renewal"));
    for (int f = 0; f < members && inFlightCount < renewalMax && forwards; f++)
      if (f != n && (s.member[f].term <= m.term || !enabled(FORWARD_TERM)))
        step(change([&](State& t, Member& u) {
               follow(t.member[f], u.term);
               Renewal& r = sendRenewal(t, u);
               // Among three fixed voters, `exchange` does not rename sets, and any follower completes the quorum.
               r.inTransit = 1, r.acks = isStatic() ? t.firstVoters : 1 << f;
             }),
             label("is sent a renewal by " + name(f)));
    if (!enabled(FRESH_ROUND) && !m.earlierRound)
      for (int f = 0; f < members; f++)
        if (f != n && s.member[f].term <= m.term && isQuorum(voting, 1 << n | 1 << f))
          step(change([&](State& t, Member& u) { follow(t.member[f], u.term), u.earlierRound = 1; }), label("gets a round ack from " + name(f)));
  }

  // Renewals in flight.
  for (int n = 0; n < members; n++)
    for (int k = 0; k < renewalCapacity; k++) {
      const Member& m = s.member[n];
      const Renewal& r = m.renewals[k];
      if (!r.inFlight) continue;
      bool leads = m.leads && m.term == r.term;
      auto change = [&](auto what) { return [n, k, what](State& t) { what(t, t.member[n], t.member[n].renewals[k]); }; };
      auto label = [&](std::string text) { return [&, text](State&) { return name(n) + " " + text; }; };
      step(change([](State&, Member&, Renewal& q) { q = Renewal{}; }), label("drops a renewal"));
      if (r.inTransit) {
        if (leads) step(change(receiveRenewal), label("receives a forwarded renewal"));
        continue;
      }
      if (!r.confirmed && enabled(ROUND))
        for (int f = 0; f < members; f++)
          if (f != n && s.member[f].term <= r.term && !(r.acks >> f & 1) && (roundVoters(s, m, r) >> f & 1 || !enabled(LEARNER_ROUNDS)))
            step(change([&](State& t, Member& u, Renewal& q) { follow(t.member[f], q.term), q.acks |= 1 << f, completeRound(t, u, q); }),
                 label("gets an ack for a renewal's round from " + name(f)));
      if (r.checked) {
        step(change([&](State& t, Member& u, Renewal& q) {
               if (!enabled(ONE_STEP) && leads && u.promoted) renew(u, q);
               acknowledge(t, q, q.generation);
             }),
             label("sends the response"));
        continue;
      }
      Lease lease = leaseAt(m, m.applied);
      bool confirmed = r.confirmed || !enabled(ROUND);
      bool own = r.own || !enabled(OWN_ENTRY);
      if (!lease.isLive && confirmed && own && leads && !r.grantIndex)
        step(change([](State& t, Member&, Renewal& q) {
               if (q.existed && t.chosen.isLive && t.chosen.generation == q.minGeneration) violate(L2, "TTL 0 for an existing lease");
               q = Renewal{};
             }),
             label("responds with TTL 0"));
      if (!lease.isLive || !confirmed || !own) continue;
      if (load && leads && !r.waits && !mayAcknowledge(m, r, lease))
        step(change([](State&, Member&, Renewal& q) { q.waits = 1; }), label("lets a renewal wait for an entry"));
      if (leads ? !mayAcknowledge(m, r, lease) : enabled(LEADERSHIP)) continue;
      if (lateResponses || !enabled(ONE_STEP))
        step(change([&](State&, Member& u, Renewal& q) {
               q.checked = 1, q.generation = lease.generation;
               if (enabled(ONE_STEP) && u.promoted) renew(u, q);
             }),
             label("checks a renewal: OK"));
      else
        step(change([&](State& t, Member& u, Renewal& q) {
               if (leads && u.promoted) renew(u, q);
               acknowledge(t, q, lease.generation);
             }),
             label("acknowledges a renewal"));
    }
}

// ── Search ──────────────────────────────────────────────────────────────────────────────────────────────────────────────────────

static u64 fingerprint(const void* bytes, size_t left) {
  const char* at = static_cast<const char*>(bytes);
  u64 hash = 0x243F6A8885A308D3ull;
  while (left > 0) {
    u64 word = 0;
    size_t size = std::min(left, sizeof word);
    memcpy(&word, at, size);
    hash = (hash ^ word) * 0x9E3779B97F4A7C15ull;
    hash ^= hash >> 32;
    hash *= 0xD6E8FEB86659FD93ull;
    hash ^= hash >> 29;
    at += size, left -= size;
  }
  return hash ? hash : 1;
}
static u64 fingerprint(const State& s) { return fingerprint(&s, sizeof s - (memberCapacity - members) * sizeof(Member)); }

/** Maps every member set in a member's state through `renamed`. */
template <class Renamed>
static void renameSets(Member& m, Renamed renamed) {
  for (int i = 0; i < m.length; i++)
    if (m.log[i].kind == VOTERS) m.log[i].remaining = renamed(m.log[i].remaining);
  for (Renewal& r : m.renewals) r.acks = renamed(r.acks), r.firstVoters = renamed(r.firstVoters);
}

static void exchange(State& s, int a, int b) {
  auto renamed = [&](Set set) { return Set((set & ~(1 << a | 1 << b)) | (set >> a & 1) << b | (set >> b & 1) << a); };
  std::swap(s.member[a], s.member[b]);
  if (tracing) std::swap(names[a], names[b]);
  if (isStatic()) return;
  s.firstVoters = renamed(s.firstVoters);
  for (Member& m : s) renameSets(m, renamed), std::swap(m.match[a], m.match[b]);
}

/** Symmetry reduction: of the states that differ only by a permutation of members, only one or a few are explored. */
static void sortMembers(State& s) {
  for (Member& m : s)
    if (memcmp(&m.renewals[0], &m.renewals[1], sizeof(Renewal)) < 0) std::swap(m.renewals[0], m.renewals[1]);
  u64 own[memberCapacity], keys[memberCapacity];
  auto sort = [&](auto less) {
    for (int i = 1; i < members; i++)
      for (int j = i; j > 0 && less(j, j - 1); j--) exchange(s, j, j - 1), std::swap(keys[j], keys[j - 1]);
  };
  if (isStatic()) return sort([&](int a, int b) { return memcmp(&s.member[a], &s.member[b], sizeof(Member)) > 0; });
  for (int n = 0; n < members; n++) {
    Member alone = s.member[n];
    renameSets(alone, [](Set) { return Set(0); });
    memset(alone.match, 0, sizeof alone.match);
    own[n] = fingerprint(&alone, sizeof alone);
  }
  for (int n = 0; n < members; n++) {
    keys[n] = s.firstVoters >> n & 1;
    for (int by = 0; by < members; by++) {
      u64 features[] = {own[by], u64(by == n) << 8 | s.member[by].match[n]};
      renameSets(s.member[by], [&](Set set) { return features[1] = features[1] << 1 | (set >> n & 1), set; });
      keys[n] += fingerprint(features, sizeof features);
    }
  }
  sort([&](int a, int b) { return keys[a] > keys[b]; });
}

/** The fingerprints of all visited states, each with the predecessor and step that first reached it. */
struct Seen {
  u64 size = 1ull << bits;
  u64* hashes = static_cast<u64*>(calloc(size, sizeof(u64)));
  u32* from = static_cast<u32*>(malloc(size * sizeof(u32)));
  u16* by = static_cast<u16*>(malloc(size * sizeof(u16)));
  /** Returns the position of a new state, or -1 if it was already visited. */
  int64_t add(u64 hash, u32 parent, int ordinal) {
    u64 at = hash & (size - 1);
    for (; hashes[at]; at = (at + 1) & (size - 1))
      if (hashes[at] == hash) return -1;
    hashes[at] = hash, from[at] = parent, by[at] = ordinal;
    return at;
  }
};
constexpr u32 noParent = ~0u;

static std::string describe(const State& s) {
  std::string text;
  for (int who = 0; who < members; who++) {
    int n = names.find("ABCD"[who]);
    const Member& m = s.member[n];
    text += std::string(1, names[n]) + "[term " + std::to_string(m.term);
    if (m.promoted) text += ", primary, " + std::to_string(m.deadline) + " left";
    else if (m.leads) text += ", leads";
    if (m.hasCountdown) text += ", countdown " + std::to_string(m.countdown);
    if (m.transfer.received) text += ", transferred " + std::to_string(m.transfer.left);
    text += ":";
    for (int i = 0; i < m.length; i++) {
      if (i == m.applied) text += " |";
      text += std::string(" ") + kindNames[m.log[i].kind] + (m.log[i].kind == VOTERS ? " " + nameAll(m.log[i].remaining) : "");
      text += "." + std::to_string(m.log[i].term);
    }
    text += "] ";
  }
  return text + "guaranteed " + std::to_string(std::max(s.guaranteed[0], s.guaranteed[1]));
}

static State firstState() {
  State s;
  memset(&s, 0, sizeof s);
  for (Member& m : s) m.term = 1;
  s.firstVoters = (1 << voters) - 1;
  s.member[0].leads = s.member[0].promoted = 1;
  s.member[0].deadline = s.member[0].ackedDeadline = grantedSteps();
  s.member[0].realLeft = load ? ttl : 0;
  s.guaranteed[0] = ttl;
  s.chosen = firstLease;
  s.chosenTerm = 1;
  return s;
}

static void printSteps(const std::vector<int>& ordinals) {
  tracing = true;
  State s = firstState();
  sortMembers(s);
  int count = 0;
  for (int ordinal : ordinals) {
    int at = 0;
    State next = s;
    std::string text;
    forEachStep(s, [&](const State& t, const std::string& description) {
      if (at++ == ordinal) next = t, text = description;
    });
    printf("%3d. %s\n     %s\n", ++count, text.c_str(), describe(next).c_str());
    sortMembers(next);
    s = next;
  }
}

static int search() {
  Seen seen;
  auto began = std::chrono::steady_clock::now();
  auto spent = [&] { return std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count(); };
  State first = firstState();
  sortMembers(first);
  std::vector<State> level{first}, nextLevel;
  std::vector<u32> slots{u32(seen.add(fingerprint(first), noParent, 0))}, nextSlots;
  u64 states = 1, transitions = 0;
  int depth = 0, lastStep = -1;
  u32 lastSlot = noParent;
  Property property = R4;
  const char* reason = nullptr;
  bool unfinished = false;
  while (!level.empty() && !reason && !unfinished) {
    nextLevel.clear(), nextSlots.clear();
    for (size_t i = 0; i < level.size() && !reason && !unfinished; i++) {
      int ordinal = -1;
      forEachStep(level[i], [&](State& next, const std::string&) {
        transitions++, ordinal++;
        if (reason) return;
        if (violation) {
          reason = violation, property = violatedProperty, lastStep = ordinal, lastSlot = slots[i];
          return;
        }
        sortMembers(next);
        int64_t slot = seen.add(fingerprint(next), slots[i], ordinal);
        if (slot < 0) return;
        states++;
        nextLevel.push_back(next), nextSlots.push_back(u32(slot));
      });
      unfinished = states > seen.size / 10 * 8 || (i % 4096 == 0 && spent() > seconds);
    }
    if (!unfinished) level.swap(nextLevel), slots.swap(nextSlots), depth++;
  }
  const char* verdict = reason ? "violated" : unfinished ? "unfinished" : "holds";
  printf("%s %s states=%llu transitions=%llu depth=%d seconds=%.1f\n", verdict, reason ? propertyNames[property] : "-",
         static_cast<unsigned long long>(states), static_cast<unsigned long long>(transitions), depth, spent());
  if (!reason) return unfinished ? 3 : 0;
  std::vector<int> path{lastStep};
  for (u32 slot = lastSlot; seen.from[slot] != noParent; slot = seen.from[slot]) path.push_back(seen.by[slot]);
  std::reverse(path.begin(), path.end());
  if (trace) printSteps(path);
  printf("%s: %s\n", propertyNames[property], reason);
  return 1;
}

// ── Command line ────────────────────────────────────────────────────────────────────────────────────────────────────────────────

static int usage(const std::string& message) {
  FILE* out = message.empty() ? stdout : stderr;
  if (!message.empty()) fprintf(out, "lease: %s\n\n", message.c_str());
  fprintf(out, "Usage: lease [name=value ...] [without=guard ...] [only=property ...]\n\n");
  for (const Option& o : options) fprintf(out, "  %-16s %s (default %d)\n", o.name, o.meaning, *o.value);
  fprintf(out, "\nGuards:\n");
  for (const GuardText& g : guardTexts) fprintf(out, "  %-18s %s\n", g.name, g.meaning);
  fprintf(out, "\nProperties: L1, L2, L3, L4, L8, L12, and always R4. Exit code 0: holds, 1: violated, 2: wrong usage, 3: unfinished.\n");
  return message.empty() ? 0 : 2;
}

static bool parseOption(const std::string& name, const std::string& value) {
  static bool chosen = false;
  if (name == "without")
    for (int g = 0; g < GUARDS; g++)
      if (value == guardTexts[g].name) return removed[g] = true;
  if (name == "only") {
    if (!chosen) std::fill(isChecked, isChecked + R4, false);
    chosen = true;
    for (int p = 0; p < R4; p++)
      if (value == propertyNames[p]) return isChecked[p] = true;
  }
  char* end = nullptr;
  long number = strtol(value.c_str(), &end, 10);
  for (const Option& o : options)
    if (name == o.name && !value.empty() && *end == 0 && number >= 0) return *o.value = int(number), true;
  return false;
}

int main(int argc, char** argv) {
  for (int i = 1; i < argc; i++) {
    std::string word = argv[i];
    size_t equals = word.find('=');
    if (word == "--help") return usage("");
    if (equals == std::string::npos || !parseOption(word.substr(0, equals), word.substr(equals + 1))) return usage("invalid argument " + word);
  }
  bool fits = ttl >= 1 && units >= 1 && fastest >= units && slowest <= fastest && ttl * units <= 15 && logMax <= logCapacity &&
              termMax <= 7 && renewalMax <= renewalCapacity && clears + grants <= 6 && bits >= 10 && bits <= 31 && members >= 3 &&
              members <= memberCapacity && voters >= 1 && voters <= members && (!load || (slowest == 1 && fastest == 1));
  return fits ? search() : usage("a bound is out of range");
}
