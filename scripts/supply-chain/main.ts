// Checks the third-party packages that Rumeur ships.
// Exits with 1 if a check finds a problem, or otherwise with 2 if a check could not run.
import { parseArgs } from 'node:util';
import { LOCAL, REMOTE } from './checks.ts';
import { readPackages } from './packages.ts';

const { local } = parseArgs({ options: { local: { type: 'boolean' } } }).values;

for (const [name, check] of Object.entries(local ? LOCAL : { ...LOCAL, ...REMOTE })) {
  try {
    const findings = [...check(readPackages())];
    console.log([`${name}: ${findings.length > 0 ? 'FAILED' : 'passed'}`, ...findings].join('\n  '));
    if (findings.length > 0) process.exitCode = 1;
  } catch (error) {
    console.log(`${name}: NOT CHECKED\n  ${(error as Error).message}`);
    process.exitCode ??= 2;
  }
}
if (local) {
  for (const name of Object.keys(REMOTE)) console.log(`${name}: NOT CHECKED (--local)`);
}
