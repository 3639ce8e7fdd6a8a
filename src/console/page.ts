/** The console's loop: asks a member every second, shows what it says, and says clearly why if there is nothing to show. */
import { answering, comeBack, takeAnother } from './answering.ts';
import { showCharts } from './charts.ts';
import { showClients } from './clients-view.ts';
import { byId, element, say } from './dom.ts';
import { noteEnds, noteGivenUp, showEvents } from './events-view.ts';
import { countDown, type LeftLease, showLeases } from './leases-view.ts';
import { hasEnded, isSignedIn, type Look, look, type MemberLook, Refusal, signIn, signOut, soonest } from './member.ts';
import { leaderOf, showMembers } from './members-view.ts';
import { RateHistory } from './rates.ts';
import { nameOf, span } from './text.ts';
import { causeOf } from './why.ts';
import { clearWhy, showWhy } from './why-view.ts';

const askEveryMs = 1_000;
const countEveryMs = 100;
const leasesMax = 25;
/** Leases of which the page asks, in one turn, whether they have ended. */
const checkedMax = 10;

const [summary, trouble, view, refusal] = ['summary', 'trouble', 'view', 'refusal'].map((id) => byId(id)) as [
  HTMLElement,
  HTMLElement,
  HTMLElement,
  HTMLElement,
];
const form = byId<HTMLFormElement>('sign-in');
const [pause, leave] = [byId<HTMLButtonElement>('pause'), byId<HTMLButtonElement>('leave')];
let last: Look | undefined;
/** Id of the member that served the page. */
let own: string | undefined;
let lastAt: string | undefined;
let paused = false;
const history = new RateHistory();
/** Leases that have left the list and are not told of yet: the members' totals may be a moment older. */
let gone: readonly LeftLease[] = [];
const goneMsMax = 3_000;

async function turn(): Promise<void> {
  void comeBack();
  try {
    last = await look(last === undefined);
    own ??= last.header.member_id;
    lastAt = new Date().toLocaleTimeString('en-GB');
    showMembers(last);
    showClients(last);
    const leader = leaderOf(last);
    const answering = last.members.filter(({ report }) => report !== undefined).length;
    const leads = leader === undefined ? 'nobody leads' : `${nameOf(leader)} leads`;
    say(summary, `${answering} of ${last.members.length} members answer, ${leads}`);
    const rates = history.add(last, performance.now());
    const sinceMs = performance.now() - goneMsMax;
    gone = [...gone, ...(await showSoonest())].filter(({ goneMs }) => goneMs > sinceMs);
    noteEnds(rates, gone.slice(0, rates.ended));
    gone = gone.slice(rates.ended);
    showCharts(history.rates);
    showEvents(last);
    show(view);
    sayWhoAnswers(last);
    sayFrozen(last);
  } catch (error) {
    if (error instanceof Refusal && error.asksWho) askWho();
    else {
      complain(error);
      if (error instanceof Refusal && error.status === 0) await takeAnother(others().map(({ url }) => url));
    }
  }
}

/** Returns the leases of the list that have expired, and notes those that clients ended. */
async function showSoonest(): Promise<readonly LeftLease[]> {
  try {
    const left = showLeases(await soonest(leasesMax)).slice(0, checkedMax);
    const ended = await Promise.all(left.map(({ id }) => hasEnded(id)));
    const over = left.filter((_lease, at) => ended[at]);
    const causes = await Promise.all(over.map(({ id }) => causeOf(id)));
    for (const cause of ['revoked', 'deleted'] as const)
      noteGivenUp(
        cause,
        over.filter((_lease, at) => causes[at] === cause),
      );
    return over.filter(({ isDue }, at) => (causes[at] === undefined ? isDue : causes[at] === 'expired'));
  } catch (error) {
    if (!(error instanceof Refusal) || error.asksWho) throw error;
    showLeases({});
    const why =
      error.status === 403
        ? 'You may not read the keys of these leases: sign in as root, or as a user who may.'
        : error.message;
    say(byId('leases-note'), why);
    return [];
  }
}

function askWho(): void {
  const wasIn = isSignedIn();
  signOut();
  clearWhy();
  if (wasIn) say(refusal, 'You are signed out: the token is no longer good.');
  say(summary, 'Sign in to see more');
  trouble.hidden = true;
  if (form.hidden) {
    show(form);
    form.querySelector('input')?.focus();
  }
}

function sayWhoAnswers({ header, members }: Look): void {
  trouble.hidden = answering() === '';
  const asked = members.find(({ id }) => id === header.member_id);
  if (!trouble.hidden && asked !== undefined)
    say(trouble, `${ownName()} does not answer. Until it does, this page asks ${nameOf(asked)}.`);
}

/** Counts down with each answer. */
function sayFrozen({ members }: Look): void {
  const leftMs = Math.max(0, ...members.map(({ report }) => Number(report?.frozen_left_ms ?? 0)));
  const banner = byId('frozen');
  banner.hidden = leftMs === 0;
  say(banner, `Leases are frozen: none runs out for another ${span(leftMs)}. Whoever dies is not replaced until then.`);
}

/** Nothing can be shown here now: other members may say more. */
function complain(error: unknown): void {
  const why = error instanceof Error ? error.message : String(error);
  say(summary, lastAt === undefined ? '' : `As of ${lastAt}`);
  const links = others().flatMap(({ member, url }) => {
    const link = element('a', '', nameOf(member));
    link.href = new URL('/console', url).href;
    return [' ', link];
  });
  const isSilent = error instanceof Refusal && error.status === 0;
  trouble.replaceChildren(
    isSilent ? `${ownName()} does not answer.` : `${ownName()} cannot show more: ${why}.`,
    ...(links.length > 0 ? [' Look at'] : []),
    ...links,
  );
  trouble.hidden = false;
}

function ownName(): string {
  const member = last?.members.find(({ id }) => id === own);
  return member === undefined ? 'This member' : nameOf(member);
}

/** The other members, with an address for a browser. */
function others(): readonly { readonly member: MemberLook; readonly url: string }[] {
  return (last?.members ?? []).flatMap((member) => {
    const url = member.client_urls?.find((each) => /^https?:/.test(each));
    return member.id === own || url === undefined ? [] : [{ member, url }];
  });
}

function show(what: HTMLElement): void {
  for (const each of [view, form]) each.hidden = each !== what;
  leave.hidden = !isSignedIn();
}

form.addEventListener('submit', (event) => {
  event.preventDefault();
  const given = new FormData(form);
  say(refusal, '');
  signIn(String(given.get('name')), String(given.get('password')))
    .then(() => {
      form.reset();
      return turn();
    })
    .catch((error: unknown) => say(refusal, error instanceof Error ? error.message : String(error)));
});
byId('why-form').addEventListener('submit', (event) => {
  event.preventDefault();
  void showWhy();
});
leave.addEventListener('click', () => {
  signOut();
  void turn();
});
pause.addEventListener('click', () => {
  paused = !paused;
  pause.setAttribute('aria-pressed', String(paused));
});

setInterval(() => {
  if (!paused && byId('frozen').hidden) countDown();
}, countEveryMs);

for (;;) {
  if (!paused && !document.hidden && form.hidden) await turn();
  await new Promise((resolve) => setTimeout(resolve, askEveryMs));
}
