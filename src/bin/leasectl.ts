#!/usr/bin/env node
/** Entry point of `leasectl`. */
import { run } from './program.ts';

run('leasectl');
