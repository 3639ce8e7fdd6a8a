/**
 * Asks before an action, and reports its result. It keeps the action as it was when its button was pressed, so that a
 * refresh cannot change the target under the question.
 */
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type Action, describeRefusal, type Input } from '../actions.ts';
import { readAgain } from '../connection.ts';
import { redraw } from '../redraw.ts';
import { mayWrite } from '../scope.ts';
import { Command } from './parts.tsx';

const pauseLengths = {
  '': 'Until it is resumed',
  '15m': '15 minutes',
  '1h': '1 hour',
  '4h': '4 hours',
  '24h': '1 day',
};

let pending: Action | undefined;

function ask(action: Action | undefined): void {
  pending = action;
  redraw();
}

/**
 * When a dialog closes, the browser returns the focus to the button that opened it. The action may have removed that
 * button, and then the view gets the focus.
 */
function close(): void {
  const { activeElement, body } = document;
  if (activeElement === body || activeElement?.closest('dialog')) {
    document.getElementById('view')?.focus({ preventScroll: true });
  }
  ask(undefined);
}

export function ActionButton({ action }: { readonly action: Action }): JSX.Element {
  return (
    <button type="button" class={action.isDestructive ? 'danger' : undefined} onClick={() => ask(action)}>
      {action.label}
    </button>
  );
}

export function ActionDialog(): JSX.Element | null {
  // This component is removed when the user changes. The next user must not see an open question.
  useEffect(() => () => ask(undefined), []);
  return pending === undefined ? null : <Confirmation action={pending} />;
}

/** `forbidden`: the user may not write, so nothing is sent. `refused`: `perform` has failed, and may be retried. */
type Outcome = { readonly state: 'asking' | 'forbidden' | 'working' | 'done' | 'refused'; readonly text: string };

const forbidden: Outcome = {
  state: 'forbidden',
  text: 'Your user may only read this. Pass the command to someone who may write it, or ask an operator for that permission.',
};

function Confirmation({ action }: { readonly action: Action }): JSX.Element {
  const [dialog, closeButton] = [useRef<HTMLDialogElement>(null), useRef<HTMLButtonElement>(null)];
  const [input, setInput] = useState<Input>({ length: '', why: '', force: false });
  const [{ state, text }, setOutcome] = useState<Outcome>({ state: 'asking', text: '' });
  const [untilClosed] = useState(() => new AbortController());
  useLayoutEffect(() => {
    dialog.current?.showModal();
    // If the permissions cannot be read, the user may still confirm, and the members decide.
    mayWrite(action.key).then(
      (isAllowed) => {
        if (!isAllowed) setOutcome((outcome) => (outcome.state === 'asking' ? forbidden : outcome));
      },
      () => {},
    );
    return () => untilClosed.abort();
  }, []);
  const isFinal = state === 'done' || state === 'forbidden';
  // The focus begins on the harmless button, and returns to it when the other one disappears.
  useLayoutEffect(() => closeButton.current?.focus(), [isFinal]);
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    if (state === 'working' || isFinal) return;
    setOutcome({ state: 'working', text: action.progress ?? 'Working …' });
    try {
      setOutcome({ state: 'done', text: await action.perform(input, untilClosed.signal) });
    } catch (error) {
      setOutcome({ state: 'refused', text: describeRefusal(error) });
    }
    readAgain();
  };
  const { label, question, effect, isDestructive, fields = [] } = action;
  return (
    <dialog ref={dialog} aria-labelledby="question" onClose={close}>
      <form onSubmit={submit}>
        <h2 id="question">{question}</h2>
        <p>{effect}</p>
        <fieldset disabled={state === 'working' || state === 'done'}>
          <Fields fields={fields} input={input} change={(change) => setInput({ ...input, ...change })} />
        </fieldset>
        <p class="note">The same as a command:</p>
        <Command text={action.command(input)} />
        <pre id="outcome" class={state} role="status">
          {text}
        </pre>
        <div class="actions">
          <button type="button" ref={closeButton} onClick={() => dialog.current?.close()}>
            {state === 'asking' ? 'Cancel' : 'Close'}
          </button>
          {!isFinal && (
            <button
              type="submit"
              class={isDestructive ? 'primary danger' : 'primary'}
              aria-disabled={state === 'working'}
            >
              {label}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

interface FieldsProps {
  readonly fields: readonly (keyof Input)[];
  readonly input: Input;
  change(change: Partial<Input>): void;
}

function Fields({ fields, input, change }: FieldsProps): JSX.Element {
  return (
    <>
      {fields.includes('length') && (
        <label>
          Length
          <select value={input.length} onChange={({ currentTarget }) => change({ length: currentTarget.value })}>
            {Object.entries(pauseLengths).map(([value, title]) => (
              <option key={value} value={value}>
                {title}
              </option>
            ))}
          </select>
        </label>
      )}
      {fields.includes('why') && (
        <label>
          Reason, for your colleagues
          <input
            value={input.why}
            maxLength={200}
            onInput={({ currentTarget }) => change({ why: currentTarget.value })}
          />
        </label>
      )}
      {fields.includes('force') && (
        <label class="check">
          <input type="checkbox" checked={input.force} onChange={() => change({ force: !input.force })} />
          Run it even if that time has succeeded, or may have
        </label>
      )}
    </>
  );
}
