/**
 * Words one line of a member's log as a sentence for the list of events, with names in place of members' IDs. Several
 * members often log the same fact, or one member logs it repeatedly. So each sentence also has a `topic` and a
 * `windowMs`, by which `events.ts` merges such lines into one event.
 */
import {
  capitalize,
  formatDelay,
  formatDuration,
  formatId,
  formatList,
  formatOccurrence,
  formatUser,
  shorten,
} from './format.ts';

export type Fields = Readonly<Record<string, unknown>>;

export interface Sentence {
  /**
   * A line is merged with the previous line of its topic if both have the same `state`, and it follows within
   * `windowMs`.
   */
  readonly topic: string;
  /** What the line says about its topic, such as that a problem has begun or has ended. */
  readonly state?: string;
  readonly windowMs: number;
  /** `sources` are the names of the members that logged it. */
  text(sources: readonly string[]): string;
  readonly details?: string;
  /** Overrides the level of the line. */
  readonly level?: 'warn';
  /** Events of one origin that follow each other closely are shown as a group, because they had one cause. */
  readonly origin?: string;
}

interface Line {
  readonly level: string;
  readonly message: string;
  readonly fields: Fields;
  readonly source: string;
  /** Returns the name of the member whose ID is in this field. */
  member(field: string): string;
}

/** All members log a change of state within this time. */
const changeWindowMs = 5_000;
const repeatWindowMs = 10 * 60_000;
const always = Number.POSITIVE_INFINITY;

/** Messages that another event already covers. */
const routineMessages =
  /^(serving|published|ready to serve|empty data directory|first formation|(the )?first start|no member of the cluster|stopped$|transferred leadership|(sending|receiving) a snapshot|more previously renewed)/;

/**
 * Members that start together wait for each other, which is routine. If a wait lasts, they log it again as a warning.
 */
const waitMessages = /^(waiting for|all members are empty)/;

/** A slow request need not be caused by a member's start or stop, so it is not grouped with those events. */
const slowMessages = /^(apply request took too long|request stats)$/;

/** The words for the beginning and the end of each kind of problem. Those of a link are followed by its observers. */
const problemTexts: ReadonlyMap<unknown, readonly [begun: string, ended: string, isLink?: true]> = new Map([
  ['unreachable', ['is unreachable from', 'is reachable again from', true]],
  ['one_way_link', ['receives no messages from', 'again receives messages from', true]],
  ['slow_link', ['has slow round trips to', 'has normal round trips again to', true]],
  ['cut_off', ['is cut off from the cluster, and cannot serve clients', 'is no longer cut off']],
  ['slow_disk', ['has a slow disk', 'no longer has a slow disk']],
  ['hung_disk', ['has a hung disk', 'no longer has a hung disk']],
  ['full_disk', ['has an almost full disk', 'has enough disk space again']],
  ['low_memory', ['has almost no free memory', 'has enough free memory again']],
]);

const membershipTexts: readonly (readonly [RegExp, string])[] = [
  [/^added a member/, 'was added to the cluster'],
  [/^removed a member/, 'was removed from the cluster'],
  [/^a member was promoted/, 'became a voting member'],
  [/^a member has new peer URLs/, 'has new peer URLs'],
];

/** Returns undefined for a routine line. */
export function toSentence(line: Line): Sentence | undefined {
  const isBriefWait = line.level === 'info' && waitMessages.test(line.message);
  if (isBriefWait || routineMessages.test(line.message)) return undefined;
  // The page's own reads are slow during every outage.
  if (/\/(HoldTimes|Look)$/.test(String(line.fields['response type']))) return undefined;
  // A member that stops or starts is followed by an election, by reports about its links, and by its catching up. These
  // get a common origin, so that they are shown as one group.
  const aboutMembers = describeLeader(line) ?? describeProblem(line) ?? describeActivity(line);
  if (aboutMembers !== undefined) {
    return slowMessages.test(line.message) ? aboutMembers : { ...aboutMembers, origin: 'members' };
  }
  return describeChange(line) ?? describeAudit(line) ?? quote(line);
}

/**
 * An audit line (server/api/audit/log.ts) begins with the user and the address. Its other fields, but for a counter,
 * say what was acted on.
 */
function describeAudit({ message, fields, source, member }: Line): Sentence | undefined {
  if (Object.keys(fields).slice(0, 2).join() !== 'user,address') return undefined;
  const { user, address, omittedBefore: _, ...object } = fields;
  const who = `${formatUser(String(user)) || 'a client'} at ${String(address).replace(/:\d+$/, '')}`;
  const text = message.startsWith('refused') ? `${source} ${message} of ${who}.` : `Audit: ${message}, by ${who}.`;
  const format = (name: string, value: string): string => {
    if (name === 'until' || name === 'occurrence') return formatOccurrence(value);
    return name === 'member' ? member(name) : name === 'lease' ? formatId(value) : shorten(value);
  };
  const details = Object.entries(object)
    .map(([name, value]) => `${name}: ${format(name, String(value))}`)
    .join('; ');
  // The page may also notice that the holder has lost the lock. That event has the same origin, and so joins this one.
  const origin = message === 'unlock' && { origin: `unlock ${object['key']}` };
  return { topic: text + details, windowMs: repeatWindowMs, text: () => text, details, ...origin };
}

function describeLeader({ message, fields: { term, after, why }, member }: Line): Sentence | undefined {
  const [leader, cause] = [member('leader'), why === undefined ? '' : `: ${why}`];
  if (message === 'elected leader') {
    // `after` is the previous leader, which `why` calls "it", as in "it transferred leadership".
    const previous = member('after');
    const reason = why === undefined ? '' : `: ${String(why).replace(/\bit\b/, () => previous)}`;
    const text = after === undefined ? `${leader} became the leader.` : `${leader} took over as the leader${reason}.`;
    // A member that connects later logs the same election later.
    return { topic: `term ${term}`, windowMs: always, text: () => text };
  }
  if (message !== 'lost leader') return undefined;
  // A follower that is cut off logs this too, while the leader continues to lead.
  const text = (sources: readonly string[]): string =>
    sources.includes(leader)
      ? `${leader} stopped leading${cause}.`
      : `${formatList(sources)} lost the leader ${leader}${cause}.`;
  return { topic: `lost ${leader}`, windowMs: changeWindowMs, text };
}

function describeProblem({ message, fields: { problem }, member }: Line): Sentence | undefined {
  const texts = problemTexts.get(problem);
  if (texts === undefined) return undefined;
  const [[begun, ended, isLink], name] = [texts, member('member')];
  const state = message.endsWith('is resolved') ? ended : begun;
  // Such a message has the form "problem; remedy".
  const remedy = message.split('; ')[1];
  return {
    topic: `${problem} ${name}`,
    state,
    windowMs: always,
    text: (sources) => `${name} ${state}${isLink ? ` ${formatList(sources)}` : ''}.`,
    ...(state === begun && { level: 'warn' }),
    ...(remedy !== undefined && { details: `${capitalize(remedy)}.` }),
  };
}

/** Describes a change of the cluster, which every member logs. */
function describeChange({
  message,
  fields: { member: id, urls, seconds, by, why },
  member,
}: Line): Sentence | undefined {
  const change = (text: string, details = '', windowMs = changeWindowMs): Sentence => ({
    topic: text + details,
    windowMs,
    text: () => text,
    details,
  });
  const membership = membershipTexts.find(([pattern]) => pattern.test(message))?.[1];
  if (membership !== undefined) {
    const sentence = change(`${member('member')} ${membership}.`, urls ? `Its peer address is ${urls}.` : '', always);
    // A replacement has the name and the address of its predecessor, so the topic uses the ID to keep them apart.
    return { ...sentence, topic: `${id} ${membership} ${urls}` };
  }
  const author = by ? ` by ${by}` : '';
  if (message.startsWith('lease expiry is suspended')) {
    const duration = formatDuration(Number(seconds) * 1_000);
    return change(`Lease expiry was suspended for ${duration}${author}.`, why ? `The reason given is "${why}".` : '');
  }
  return message.startsWith('lease expiry resumed') ? change(`${capitalize(message)}${author}.`) : undefined;
}

/** Describes what one member did. */
function describeActivity({ message, fields, source, member }: Line): Sentence | undefined {
  const did = (predicate: string, windowMs = repeatWindowMs): Sentence => ({
    topic: `${source} ${message.replace(/\d+/g, '')}`,
    windowMs,
    text: () => `${source} ${predicate}.`,
  });
  // Lines about different peers are not repetitions, so the topic includes the peer's name.
  const didWithPeer = (predicate: string): Sentence => ({
    ...did(predicate, changeWindowMs),
    topic: `${source} ${predicate}`,
  });
  const took = formatDelay(Number(fields['tookMs']));
  const leaderless = /^no leader for (\d+) s/.exec(message)?.[1];
  if (leaderless !== undefined) {
    // A member repeats this line every ten minutes, so the usual window would just fail to merge the repetitions.
    return did(`had no leader for at least ${formatDuration(Number(leaderless) * 1_000)}`, 2 * repeatWindowMs);
  }
  if (message === 'started') {
    const text = (sources: readonly string[]): string => `${formatList(sources)} started.`;
    return { topic: message, windowMs: changeWindowMs, text };
  }
  if (message === 'stopping') return did('is stopping', changeWindowMs);
  if (message.startsWith('catching up with the leader')) return did('began to catch up with the leader');
  if (message === 'caught up with the leader') return did(`caught up with the leader in ${took}`);
  if (message === 'sent a snapshot') return didWithPeer(`sent a snapshot to ${member('to')}`);
  if (message === 'installed a snapshot') return didWithPeer(`installed a snapshot from ${member('from')}`);
  if (message === 'apply request took too long') return did(`took ${took} to apply requests`);
  if (message.startsWith('leader failed to send out heartbeat')) {
    return did(`was stalled for ${took}, and sent its heartbeats late`);
  }
  if (message !== 'request stats') return undefined;
  const method = String(fields['response type']).split('/').at(-1);
  return { ...did(`took ${fields['time spent']} for a ${method} request`), topic: `${source} ${message} ${method}` };
}

/** Any other message is shown as it is, with the fields that say whom it concerns and why. */
function quote({ message, fields, member }: Line): Sentence {
  const peerField = ['member', 'to', 'from'].find((field) => fields[field] !== undefined);
  const other = peerField === undefined ? (fields['client'] ?? fields['address']) : member(peerField);
  const cause = fields['why'] ?? fields['error'] ?? fields['damage'];
  const details = [other && `It concerns ${other}.`, cause && `Cause: ${cause}.`].filter(Boolean).join(' ');
  return {
    topic: `${message} ${peerField && other}`,
    windowMs: repeatWindowMs,
    text: (sources) => `${formatList(sources)} ${sources.length === 1 ? 'reports' : 'report'}: ${message}.`,
    details,
  };
}
