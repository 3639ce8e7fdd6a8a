/** Shows the problems at the top of every view, the most severe first. */
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import type { Notice } from '../availability.ts';
import { ActionButton } from './dialog.tsx';
import { Command } from './parts.tsx';

const severities: readonly Notice['severity'][] = ['outage', 'error', 'warning'];

interface Props {
  readonly notices: readonly Notice[];
  /** Otherwise only an outage shows more than its title at first. */
  readonly isOpen: boolean;
}

export function Notices({ notices, isOpen }: Props): JSX.Element {
  const sorted = notices.toSorted((a, b) => severities.indexOf(a.severity) - severities.indexOf(b.severity));
  const titles = sorted.map(({ title }) => title);
  useEffect(() => {
    document.title = [titles[0], 'leasehold']
      .filter(Boolean)
      .join(' · ')
      .replace(/\p{Bidi_Control}/gu, '');
  }, [titles[0]]);
  return (
    <>
      {/* The texts contain times that change every second, so screen readers announce only the titles. */}
      <p class="unseen" role="alert">
        {titles.join('. ')}
      </p>
      <div id="notices" class={isOpen ? undefined : 'brief'}>
        {sorted.map((notice) => (
          <NoticeCard
            key={`${notice.title} ${isOpen}`}
            notice={notice}
            isOpen={isOpen || notice.severity === 'outage'}
          />
        ))}
      </div>
    </>
  );
}

function NoticeCard({ notice, isOpen }: { readonly notice: Notice; readonly isOpen: boolean }): JSX.Element {
  const { severity, title, cause, error, effect, steps = [], command, actions = [], link } = notice;
  return (
    <details class={`notice ${severity}`} open={isOpen}>
      <summary>{title}</summary>
      <p>{cause}</p>
      {error !== undefined && <pre>{error}</pre>}
      <dl>
        {effect !== undefined && <dt>Effect</dt>}
        {effect !== undefined && <dd>{effect}</dd>}
        {steps.length > 0 && <dt>Remedy</dt>}
        {steps.length > 0 && (
          <dd>
            {steps.map((step) => (
              <p key={step}>{step}</p>
            ))}
            {command !== undefined && <Command text={command} />}
          </dd>
        )}
      </dl>
      <div class="actions">
        {actions.map((action) => (
          <ActionButton key={action.label} action={action} />
        ))}
        {link !== undefined && <a href={link.href}>{link.text}</a>}
      </div>
    </details>
  );
}
