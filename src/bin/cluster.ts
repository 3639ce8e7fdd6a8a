#!/usr/bin/env node
/** Entry point of `npm start`, which runs the local cluster launcher. */
import { run } from './program.ts';

run('cluster');
