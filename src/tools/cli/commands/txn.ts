/** `leasectl txn` reads comparisons, success and failure operations, each ended by an empty line, and commits them. */
import { type Command, requireNoArguments } from '../context.ts';
import { badInput } from '../exit.ts';
import { switchFlag } from '../flags.ts';
import { callOnKeys } from '../namespace.ts';
import { txnView } from '../output/kv.ts';
import { parseCompare, parseRequest } from '../txn-parser.ts';

export const txn: Command = {
  name: 'txn',
  summary: 'Run a transaction',
  about: `Reads three sections from standard input, each ended by an empty line: conditions, requests to run if all conditions hold,
and requests to run otherwise.

  conditions:  TARGET("key") OP "value"; TARGET is value, version, create, mod or lease, and OP is =, !=, < or >
  requests:    put, get and del, as on the command line`,
  examples: [
    `txn <<'END'  # puts "config" if it is not there, and reads it if it is
  create("config") = "0"

  put config "first"

  get config

  END`,
    'txn -i  # prompts for each section',
  ],
  flags: [switchFlag('interactive', 'Prompt for each section', 'i')],
  async run(context) {
    requireNoArguments(context, 'txn command does not accept argument');
    const { output, sink } = context;
    const lines = context.lines();
    const readSection = async <T>(prompt: string, parse: (line: string) => T | Promise<T>): Promise<readonly T[]> => {
      if (context.values.isOn('interactive')) sink.out(`${prompt}\n`);
      const parsed: T[] = [];
      for (;;) {
        const { value, done } = await lines.next();
        if (done === true) {
          throw badInput('unexpected end of input: each of the three sections must end with an empty line');
        }
        const line = value.trim();
        if (line === '') return parsed;
        parsed.push(await parse(line));
      }
    };
    const compare = await readSection('compares:', parseCompare);
    const success = await readSection('success requests (get, put, del):', parseRequest);
    const failure = await readSection('failure requests (get, put, del):', parseRequest);
    const writes = [...success, ...failure].some(({ requestRange }) => !requestRange);
    output.show(txnView(await callOnKeys(context, 'txn', { compare, success, failure }, writes ? 'once' : 'read')));
  },
};
