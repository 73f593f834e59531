// npm start [-- <arguments>]: runs `rumeur demo <arguments>`.
// npm start -- <config>...: short for `rumeur demo --config <config>...`.
// This file is plain JavaScript, so that an old Node.js reaches the version check of cli.js.
import { fileURLToPath } from 'node:url';

const words = process.argv.slice(2);
const args = /^(-|\d*$)/.test(words[0] || '') ? words : words.map((config) => `--config=${config}`);
// The CLI prints argv[1] as the program name in its hints.
process.argv.splice(1, Infinity, fileURLToPath(new URL('../cli.js', import.meta.url)), 'demo', ...args);
import('../cli.js');
