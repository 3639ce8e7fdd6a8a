#!/usr/bin/env node
/** Entry point of `npm start`, which runs the local cluster launcher. */

require('../programs/cluster.cjs');
