#!/usr/bin/env node
/** Entry point of `npm start`, which runs the local cluster launcher. */

require('./check-node.cjs');
require('../programs/cluster.cjs');
