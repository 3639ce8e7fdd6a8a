/** The form for a user's name and password. What was typed is discarded with it. */
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { poll } from '../poll.ts';
import { form, type SignInError, submitPassword } from '../sign-in.ts';

const errorTexts = {
  invalidToken: 'You are signed out: the token is no longer valid.',
  noQuorum: 'No member can check the password, because signing in needs a quorum.',
  wrongPassword: 'The name or the password is wrong.',
};

const describeError = (error: SignInError): string => (error.type === 'other' ? error.text : errorTexts[error.type]);

export function SignIn(): JSX.Element {
  const [isPending, setPending] = useState(false);
  const name = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => name.current?.focus({ preventScroll: true }), []);
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    const data = new FormData(event.currentTarget as HTMLFormElement);
    setPending(true);
    if (await submitPassword(String(data.get('name')), String(data.get('password')))) await poll();
    setPending(false);
  };
  return (
    <form id="sign-in" class="card" onSubmit={submit}>
      <h1>Sign in</h1>
      <p>
        This cluster requires authentication. The password goes to one of its members, and nothing is stored in the
        browser.
      </p>
      <label>
        Name <input ref={name} name="name" autocomplete="username" autocapitalize="none" required />
      </label>
      <label>
        Password <input name="password" type="password" autocomplete="current-password" required />
      </label>
      <p id="sign-in-error" class="bad" role="alert">
        {form.error && describeError(form.error)}
      </p>
      <button type="submit" class="primary">
        {isPending ? 'Signing in …' : 'Sign in'}
      </button>
    </form>
  );
}
