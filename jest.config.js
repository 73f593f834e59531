// Node.js reads these at each start, which takes longer than all the rest of it; and no test of the short run leaves the machine.
if (process.env.RUMEUR_TEST !== 'long') delete process.env.NODE_EXTRA_CA_CERTS;

/** @type {import('jest').Config} */
export default {
  testEnvironment: 'node',
  roots: ['<rootDir>/test'],
  testMatch: ['**/*.test.ts'],
  // `npm run test:long` runs them too.
  testPathIgnorePatterns: process.env.RUMEUR_TEST === 'long' ? [] : ['\\.long\\.test\\.ts$'],
  extensionsToTreatAsEsm: ['.ts'],
  moduleNameMapper: { '^(\\.{1,2}/.*)\\.js$': '$1' },
  transform: {
    '^.+\\.ts$': [
      '<rootDir>/test/tools/jest-transform.mjs',
      { jsc: { target: 'es2023', parser: { syntax: 'typescript' } }, module: { type: 'es6' } },
    ],
  },
  // For two cores: some tests wait for other processes.
  maxWorkers: 3,
  testTimeout: 30000,
};
