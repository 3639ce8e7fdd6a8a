#!/usr/bin/env node
/** Entry point of `leasectl`. */

require('../programs/leasectl.cjs');
