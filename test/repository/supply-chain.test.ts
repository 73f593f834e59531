import { describe, expect, test } from '@jest/globals';
import { checkSupplyChain, type Project } from '../tools/supply-chain-project.ts';

/**
 * Builds a valid project with a fake npm that returns the given reports. npm is faked because a test cannot
 * produce registry signatures. supply-chain.long.test.ts uses the real npm.
 */
const projectWithReports = (audit: object, signatures: object): Project => ({
  packages: { used: {}, copied: { dev: true }, tool: { dev: true } },
  bundled: ['copied'],
  files: {
    'audit.json': audit,
    'signatures.json': signatures,
    'npm.cjs': `const report = process.argv.includes('signatures') ? './signatures.json' : './audit.json';
      console.log(JSON.stringify(require(report)));`,
  },
  env: { npm_execpath: 'npm.cjs' },
});

const buildAuditReport = (...names: string[]): object => ({
  vulnerabilities: Object.fromEntries(
    names.map((name) => [
      name,
      { name, severity: 'low', via: [{ url: 'GHSA-1' }], nodes: [`node_modules/${name}`] },
    ]),
  ),
});

describe('the supply chain checks', () => {
  test('pass when all shipped packages are clean', async () => {
    const { code, lines } = await checkSupplyChain(
      projectWithReports(buildAuditReport('tool'), { invalid: [], missing: [] }),
    );
    expect(code).toBe(0);
    expect(lines.filter((line) => line.endsWith(': passed')).length).toBe(5);
  });

  test('detect problems in the lock file and in installed packages', async () => {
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
    const { code, lines } = await checkSupplyChain({ packages, files, bundled: ['copied'] }, '--local');
    expect(lines).toEqual([
      'lock file: FAILED',
      '  weak@1.0.0 is not pinned by SHA-512',
      expect.stringContaining('hosted@1.0.0 has a "resolved" URL'),
      expect.stringContaining('swapped@1.0.0 is not the installed version'),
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

  test('detect problems that the registry reports', async () => {
    const invalid = [{ name: 'used', version: '1.0.0', code: 'EATTESTATIONVERIFY' }];
    const missing = [{ name: 'tool', version: '1.0.0' }];
    const { code, lines } = await checkSupplyChain(
      projectWithReports(buildAuditReport('used', 'copied'), { invalid, missing }),
    );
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

  test('do not pass when the registry returns no report', async () => {
    const { code, lines } = await checkSupplyChain(
      projectWithReports({ message: '405 Method Not Allowed' }, {}),
    );
    expect(lines.slice(3)).toEqual([
      'advisories: NOT CHECKED',
      '  npm audit: 405 Method Not Allowed',
      'signatures and provenance: NOT CHECKED',
      '  npm audit signatures: no report',
    ]);
    expect(code).toBe(2);
  });

  test('do not pass when a bundled package is missing from the lock file', async () => {
    const { code, lines } = await checkSupplyChain({ packages: {}, bundled: ['stray'] }, '--local');
    expect(code).toBe(2);
    expect(lines[1]).toContain('stray is bundled');
  });
});
