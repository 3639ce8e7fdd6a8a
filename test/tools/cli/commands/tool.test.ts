import { expect, test } from 'vitest';
import { runLeasectl } from '../run-leasectl.ts';

test('completion prints the script of a supported shell', async () => {
  expect(await runLeasectl(['completion', 'zsh'])).toMatchObject({ code: 0, out: expect.stringMatching(/^#compdef /) });
});

test.each(['tcsh', 'constructor'])('completion %s lists the supported shells', async (shell) => {
  const { code, err } = await runLeasectl(['completion', shell]);
  expect([code, err]).toEqual([1, expect.stringContaining('name one shell: bash, zsh')]);
});
