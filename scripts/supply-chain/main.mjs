// Checks what we ship of others. Exit code 1: something is wrong; 2: nothing was found, but a check could not be made.
import { parseArgs } from 'node:util';
import { LOCAL, REMOTE } from './checks.mjs';
import { readPackages } from './packages.mjs';

const { local } = parseArgs({ options: { local: { type: 'boolean' } } }).values;

for (const [name, check] of Object.entries(local ? LOCAL : { ...LOCAL, ...REMOTE })) {
  try {
    const findings = [...check(readPackages())];
    console.log([`${name}: ${findings.length > 0 ? 'FAILED' : 'passed'}`, ...findings].join('\n  '));
    if (findings.length > 0) process.exitCode = 1;
  } catch (error) {
    console.log(`${name}: NOT CHECKED\n  ${error.message}`);
    process.exitCode ??= 2;
  }
}
if (local) for (const name of Object.keys(REMOTE)) console.log(`${name}: NOT CHECKED (--local)`);
