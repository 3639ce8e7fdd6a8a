/** Planted bugs in the rules by which members with a cluster file found their cluster and replace themselves. */
import { type Edit, edit, type Mutant } from '../mutant.ts';

const newcomer = 'src/core/node/enrollment/newcomer.ts';
const agreement = 'src/core/node/enrollment/founding-agreement.ts';
const claim = 'src/core/raft/confchange/claim.ts';
const member = 'src/server/enrollment/enrolled-member.ts';

/** The mutants that random faults would take minutes to find. */
const scenarios: Readonly<Record<string, string>> = {
  CF1: 'survivor-is-down',
  CF2: 'only-unusable-data',
  CF6: 'two-founders',
  CF7: 'power-loss-after-founding',
  CF17: 'stuck-learner',
  CF29: 'clock-steps-back',
  CF22: 'rename-without-removal',
  CF31: 'wrong-name',
  CF20: 'growth-before-deadline',
  CF21: 'growth-before-deadline',
};

function mutant(id: string, what: string, caughtBy: readonly string[], ...edits: readonly Edit[]): Mutant {
  return { id, what, edits, caughtBy, searches: [id in scenarios ? `scenario:${scenarios[id]}` : 'enrollment'] };
}

export const enrollmentMutants: readonly Mutant[] = [
  mutant(
    'CF1',
    'a cluster is founded without a member that is unreachable',
    ['S13'],
    edit(
      newcomer,
      '      const answer = answers.get(otherUrl);\n',
      '      const answer = answers.get(otherUrl);\n      if (!isReport(answer) && members.length > 1) continue;\n',
    ),
  ),
  mutant(
    'CF2',
    'a member with unusable data counts as empty',
    ['S13'],
    edit(newcomer, "    if (hasData) return { state: 'unusable', name, id: this.#id };\n", ''),
  ),
  mutant(
    'CF3',
    'the right to found never ends',
    ['S13'],
    edit(newcomer, 'wallMs() < foundUntilMs && ', ''),
    edit(
      newcomer,
      "    if (wallMs() >= foundUntilMs) return withoutFounding({ type: 'wait', cause: 'foundingTimeOver' });\n",
      '',
    ),
  ),
  mutant('CF4', "only the founder's clock is checked", ['S13'], edit(newcomer, 'wallMs() < foundUntilMs && ', '')),
  mutant(
    'CF5',
    'a member reports the same founding ID to two founders',
    ['S13'],
    edit(agreement, '      this.#foundingId = this.#store.newId();', '      this.#foundingId ??= this.#store.newId();'),
  ),
  mutant(
    'CF6',
    'one round of founding IDs is enough',
    ['S13'],
    edit(newcomer, ' && previous.ids.join() === ids.join()', ''),
  ),
  mutant(
    'CF7',
    'a founding ID is not saved',
    ['V15'],
    edit(agreement, '      this.#store.saveFoundingId(this.#foundingId);\n', ''),
  ),
  mutant(
    'CF8',
    'an empty member takes the ID of the member with its name',
    ['K3', 'S1', 'S15', 'R13', 'R17'],
    edit(
      newcomer,
      '      const memberId = isFirstList ? this.#agreement.foundingId : this.#id;',
      '      const memberId = cluster.occupant || this.#id;',
    ),
  ),
  mutant(
    'CF9',
    'a member that has just responded is replaced',
    ['S14'],
    edit(claim, "  if (occupant !== NO_MEMBER && !context.isSilent(occupant)) return 'alive';\n", ''),
  ),
  mutant(
    'CF10',
    'a member that is connected to a follower is replaced',
    ['S14'],
    edit(newcomer, 'if (wait !== undefined)', 'if (false)'),
  ),
  mutant(
    'CF11',
    "a member is replaced at an address that the leader's file does not list",
    ['S14'],
    edit(claim, 'if (!peerUrls.includes(url) &&', 'if (occupant === NO_MEMBER &&'),
  ),
  mutant(
    'CF13',
    'the leader enrolls a newcomer that it cannot reach',
    ['S14'],
    edit(member, "  if (!isReport(answer) || answer.id !== claim.id) return 'unreachable';\n", ''),
  ),
  mutant(
    'CF14',
    'several newcomers are enrolled at once',
    ['S14'],
    edit(claim, "  if (occupant === NO_MEMBER && !promoted.every(context.isSilent)) return 'busy';\n", ''),
  ),
  mutant(
    'CF15',
    "an operator's removal is undone",
    ['S14'],
    edit(claim, "  if (occupant === NO_MEMBER && removedNames.includes(name)) return 'removed';\n", ''),
  ),
  mutant(
    'CF16',
    'a replacement forgets the removed names',
    ['S14'],
    edit(claim, 'removedNames.filter((each) => each !== name)', '[]'),
  ),
  mutant(
    'CF17',
    'a learner that cannot catch up blocks a replacement',
    ['V15'],
    edit(claim, 'if (occupant === NO_MEMBER && !promoted.every', 'if (!promoted.every'),
  ),
  mutant(
    'CF18',
    'two members cannot swap their addresses',
    ['V15'],
    edit(
      'src/core/raft/confchange/changer.ts',
      'if (isTaken && (isAdd || context.nameOf === undefined))',
      'if (isTaken)',
    ),
  ),
  mutant(
    'CF20',
    'a newcomer ignores the members that dial it',
    ['S13'],
    edit(newcomer, '    this.#dialedMs.set(url, this.options.monotonicMs());\n', ''),
  ),
  mutant(
    'CF21',
    'a founder does not wait for members to dial it',
    ['S13'],
    edit(newcomer, 'Math.max(this.#startMs, ...', 'Math.max(-dialPeriodMs, ...'),
  ),
  mutant(
    'CF22',
    "a new name is added at a member's address",
    ['S14'],
    edit(claim, "  if (occupant === NO_MEMBER && isTaken) return 'addressTaken';\n", ''),
  ),
  mutant(
    'CF31',
    "a new name is enrolled although the leader's file does not list it",
    ['S14'],
    edit(claim, 'peerUrls = [] }', 'peerUrls = [url] }'),
  ),
  mutant(
    'CF23',
    'a newcomer votes at once',
    ['R16', 'R15', 'S14'],
    edit(
      claim,
      'voters: rest.configuration.voters, learners: withId(rest.configuration.learners, id)',
      'voters: withId(rest.configuration.voters, id), learners: rest.configuration.learners',
    ),
    edit(claim, 'staysLearner ? othersPromoted : withId(othersPromoted, id)', 'othersPromoted'),
  ),
  mutant(
    'CF24',
    'a silent member is removed although no newcomer has arrived',
    ['S14'],
    edit(
      'src/core/node/leader/membership-changes.ts',
      '  advance(machine: StateMachine): void {\n',
      `  advance(machine: StateMachine): void {
    const now = this.#raft.status();
    const silent = now.followers.find(({ silentTicks }) => silentTicks >= 30);
    const list = now.membership ?? this.#lists.applied;
    if (silent !== undefined && list !== undefined && now.canChangeConfiguration) {
      const removal = { action: 'remove', member: silent.member, peerUrls: [] } as const;
      const next = applyConfChange(list, removal, this.#changeContext(now, machine), { member: now.id, boot: 0, seq: 0 });
      if (typeof next !== 'string') this.#propose(next);
    }
`,
    ),
  ),
  mutant(
    'CF29',
    'the wait for dialers follows the wall clock',
    ['V15'],
    edit(newcomer, 'this.#startMs = options.monotonicMs();', 'this.#startMs = options.wallMs();'),
    edit(newcomer, 'monotonicMs() - Math.max(', 'wallMs() - Math.max('),
  ),
];
