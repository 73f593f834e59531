import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { checkSupplyChain } from '../tools/supply-chain-project.ts';

const npm = (...argv: string[]): string =>
  execFileSync('npm', argv, { cwd: new URL('../..', import.meta.url), encoding: 'utf8' });

test('npm audit finds an advisory for a bundled package, even with offline and production settings', async () => {
  const advisories = {
    copied: [{ id: 1, url: 'GHSA-1', title: 'bad', severity: 'low', vulnerable_versions: '*' }],
  };
  const versions = { name: 'copied', versions: { '1.0.0': { name: 'copied', version: '1.0.0' } } };
  const registry = createServer(({ method }, response) =>
    response.end(JSON.stringify(method === 'POST' ? advisories : versions)),
  );
  await once(registry.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(registry.address() as AddressInfo).port}`;
  const { code, lines } = await checkSupplyChain({
    packages: { copied: { dev: true } },
    bundled: ['copied'],
    files: {
      '.npmrc': `registry=${url}\noffline=true\nupdate-notifier=false`,
      // Skip the signature check, which would contact other machines.
      'npm.cjs': `if (!process.argv.includes('signatures')) require(process.env.NPM)`,
    },
    env: { npm_execpath: 'npm.cjs', NPM: process.env['npm_execpath'], NODE_ENV: 'production' },
  }).finally(() => registry.close());
  expect(code).toBe(1);
  expect(lines.slice(3, 5)).toEqual(['advisories: FAILED', '  copied (low): GHSA-1']);
});

test('the SBOM lists installed and bundled packages, and no development tools', () => {
  const { components, dependencies } = JSON.parse(npm('run', '--silent', 'generate', '--', 'sbom')) as {
    components: { name: string; 'bom-ref': string; hashes?: unknown; licenses?: unknown }[];
    dependencies: { dependsOn: string[] }[];
  };
  const names = components.map(({ name }) => name);
  // Two tricky cases: ws is also a dependency of development tools, and preact is only bundled into the
  // console.
  expect(names).toEqual(expect.arrayContaining(['fastify', 'zod', 'ws', 'preact']));
  expect(names).not.toContain('jest');
  expect(components.filter(({ hashes, licenses }) => !hashes || !licenses)).toEqual([]);
  const dependedOn = new Set(dependencies.flatMap(({ dependsOn }) => dependsOn));
  const listed = new Set(components.map((component) => component['bom-ref']));
  expect(dependedOn).toEqual(listed);
});
