/** `npm run fix`: formats the code and rewrites every generated file. Its arguments go to Biome. */
import { findHelm } from './chart.ts';
import { biome, runStep, type Step, stepLine } from './steps.ts';

const script = (name: string): Step => ({ name, args: [`scripts/${name}.ts`] });

const steps: Step[] = [
  script('schema'),
  { name: 'format', args: [biome, 'check', '--write', '.', ...process.argv.slice(2)] },
  // The reference quotes the help of the built programs.
  { name: 'build', args: ['scripts/setup.mjs', '--build'] },
  script('docs'),
];
if (findHelm() !== undefined) steps.push(script('chart'));
else process.stdout.write('skip chart: there is no helm; `node scripts/chart.ts` builds one and renders the chart\n');

for (const step of steps) {
  const { ok, output, seconds } = await runStep(step);
  process.stdout.write(`${stepLine(ok, step.name, seconds)}\n`);
  if (!ok) {
    process.stdout.write(`${output.trimEnd()}\n`);
    process.exitCode = 1;
    break;
  }
}
