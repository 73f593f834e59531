import { describe, expect, test } from '@jest/globals';
import { checkSupply, type Project } from '../tools/supplied.js';

/** A sound project, and an npm that answers so: no test can sign for a registry. The long form has the real one. */
const answering = (audit: object, signatures: object): Project => ({
  packages: { used: {}, copied: { dev: true }, tool: { dev: true } },
  bundled: ['copied'],
  files: {
    'answers.json': [audit, signatures],
    'npm.cjs': `console.log(JSON.stringify(require('./answers.json')[+process.argv.includes('signatures')]))`,
  },
  env: { npm_execpath: 'npm.cjs' },
});

const advised = (...names: string[]): object => ({
  vulnerabilities: Object.fromEntries(
    names.map((name) => [
      name,
      { name, severity: 'low', via: [{ url: 'GHSA-1' }], nodes: [`node_modules/${name}`] },
    ]),
  ),
});

describe('the checks of the supply chain', () => {
  test('pass where all that is shipped is sound', async () => {
    const { code, lines } = await checkSupply(answering(advised('tool'), { invalid: [], missing: [] }));
    expect([code, lines.filter((line) => line.endsWith(': passed')).length]).toEqual([0, 5]);
  });

  test('find what the files tell', async () => {
    const packages = {
      weak: { integrity: 'sha1-AAAA' },
      hosted: { resolved: 'https://example.org/hosted.tgz' },
      swapped: {},
      bare: { license: undefined },
      copied: { dev: true, license: 'MIT AND GPL-3.0-only' },
      tool: { dev: true, license: 'GPL-3.0-only', hasInstallScript: true },
      '@swc/core': { dev: true, hasInstallScript: true },
      esbuild: { hasInstallScript: true },
      native: {},
    };
    const files = {
      'node_modules/swapped/package.json': { version: '1.0.1', license: 'MIT', scripts: { install: 'x' } },
      'node_modules/native/binding.gyp': {},
    };
    const { code, lines } = await checkSupply({ packages, files, bundled: ['copied'] }, '--local');
    expect(lines).toEqual([
      'lock file: FAILED',
      '  weak@1.0.0 is not pinned by SHA-512',
      expect.stringContaining('hosted@1.0.0 names where it comes from'),
      expect.stringContaining('swapped@1.0.0 is not what is installed'),
      'licences: FAILED',
      '  bare@1.0.0 is shipped under no licence',
      '  copied@1.0.0 is shipped under MIT AND GPL-3.0-only',
      'install scripts: FAILED',
      ...['swapped', 'tool', 'esbuild', 'native'].map(
        (name) => `  ${name}@1.0.0 runs a script when it is installed`,
      ),
      'advisories: NOT CHECKED (--local)',
      'signatures and provenance: NOT CHECKED (--local)',
    ]);
    expect(code).toBe(1);
  });

  test('find what the registry tells', async () => {
    const invalid = [{ name: 'used', version: '1.0.0', code: 'EATTESTATIONVERIFY' }];
    const missing = [{ name: 'tool', version: '1.0.0' }];
    const { code, lines } = await checkSupply(answering(advised('used', 'copied'), { invalid, missing }));
    expect(lines.slice(3)).toEqual([
      'advisories: FAILED',
      '  used (low): GHSA-1',
      '  copied (low): GHSA-1',
      'signatures and provenance: FAILED',
      '  used@1.0.0 does not verify (EATTESTATIONVERIFY)',
      '  tool@1.0.0 is not signed',
    ]);
    expect(code).toBe(1);
  });

  test('do not pass for want of an answer', async () => {
    const { code, lines } = await checkSupply(answering({ message: '405 Method Not Allowed' }, {}));
    expect(lines.slice(3)).toEqual([
      'advisories: NOT CHECKED',
      '  npm audit: 405 Method Not Allowed',
      'signatures and provenance: NOT CHECKED',
      '  npm audit signatures: no report',
    ]);
    expect(code).toBe(2);
  });

  test('do not pass where something is bundled that the lock file does not know', async () => {
    const { code, lines } = await checkSupply({ packages: {}, bundled: ['stray'] }, '--local');
    expect([code, lines[1]]).toEqual([2, expect.stringContaining('stray is bundled')]);
  });
});
