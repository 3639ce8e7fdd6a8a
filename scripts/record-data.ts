/** `node scripts/record-data.ts`: records the stored data of a commit, for the tests of `test/cluster/upgrade`. */

import { CommandLine } from '../cluster/command-line.ts';
import { recordings } from '../test/cluster/upgrade/recordings.ts';
import { record } from './record-data/record.ts';

const list = 'test/cluster/upgrade/recordings.ts';
const help = `node scripts/record-data.ts NAME...
  builds the commit of each named row in ${list}, and records its data
  For a new data format, first add the row, and a use of the format's feature in scripts/record-data.
`;
const commandLine = new CommandLine({ name: 'record-data', help, takesArguments: true });
if (commandLine.args.length === 0) commandLine.fail('name a recording');
const selected = commandLine.args.map(
  (name) => recordings.find((each) => each.name === name) ?? commandLine.fail(`${name} is not in ${list}`),
);
for (const recording of selected) {
  await record(recording);
  process.stdout.write(`recorded ${recording.name}\n`);
}
