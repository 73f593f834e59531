// Rewrites the generated sections of docs/reference from the sources. It needs no build.
import { spawnSync } from 'node:child_process';

const jest = [
  '--experimental-vm-modules',
  '--disable-warning=ExperimentalWarning',
  'node_modules/jest/bin/jest.js',
];
const { status } = spawnSync(process.execPath, [...jest, '-i', 'test/repository/reference.test.ts'], {
  cwd: new URL('..', import.meta.url),
  env: { ...process.env, RUMEUR_WRITE_FIGURES: '1' },
  stdio: 'inherit',
});
process.exitCode = status ?? 1;
