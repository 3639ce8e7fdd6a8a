import { expect, onTestFinished, test } from 'vitest';
import { runLeasectl } from '../run-leasectl.ts';
import { ScriptedServer } from '../scripted-server.ts';

test.each(['secret\n', ' \tsecret\n', 'secret other\r\n'])(
  'user passwd --interactive=false takes the first word of %j, as etcdctl does',
  async (input) => {
    const server = await ScriptedServer.start({ UserChangePassword: () => ({}) });
    onTestFinished(() => server.stop());
    await runLeasectl(['--endpoints', server.endpoint, 'user', 'passwd', 'anna', '--interactive=false'], {}, input);
    expect(server.requests.map(({ request }) => request)).toEqual([{ name: 'anna', password: 'secret' }]);
  },
);
