/** Turns the members' health reports into findings about disks, peer links, pauses and heavy clients. */
import type { Messages } from '../../client/wire/codec.ts';
import { escapeControls } from '../output/go-format.ts';
import { describeClients, describeProblems } from '../why/health.ts';
import type { Finding } from './checks.ts';

type Member = Pick<Messages['MemberLook'], 'id' | 'name' | 'report'>;

const guide = 'docs/operate/troubleshooting.md';
const remedies = {
  disks: `check that member's volume and what else writes to it: ${guide}#slow-or-hung-disk`,
  'peer links': `check firewalls and routes between the peer ports in both directions, and the members' CPU: ${guide}#broken-peer-link`,
  pauses: `look for CPU limits, swapping, and snapshots or migrations of the virtual machine: ${guide}#long-pauses`,
};
const clientsShown = 3;

/** Reports only topics with problems. etcd and earlier releases send no health data, so the absence of problems does not prove health. */
export function healthFindings(members: readonly Member[]): readonly Finding[] {
  const problems = describeProblems(members);
  const found = Object.entries(remedies).flatMap(([check, fix]) => {
    const texts = problems.filter(({ topic }) => topic === check).map(({ text }) => text);
    return texts.length === 0 ? [] : [{ check, ok: false, says: escapeControls(texts.join('; ')), fix }];
  });
  return [...found, ...clientFindings(members)];
}

function clientFindings(members: readonly Member[]): readonly Finding[] {
  const all = describeClients(members);
  if (all.length === 0) return [];
  const throttled = all.filter(({ isThrottled }) => isThrottled);
  const ok = throttled.length === 0;
  const texts = (ok ? all : throttled)
    .slice(0, clientsShown)
    .map(({ client, member, load }) => `${client} at ${member} (${load})`);
  const fix = ok ? '' : `reduce that client's concurrency, or look for leaked watchers and streams: ${guide}#overload`;
  return [{ check: 'clients', ok, says: escapeControls(`${ok ? 'heaviest' : 'throttled'}: ${texts.join('; ')}`), fix }];
}
