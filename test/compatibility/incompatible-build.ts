/** Other builds of Rumeur for the upgrade tests. Each function returns the path of a `cli.js`. */
import { spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';
import { buildBase } from '../../bench/harness/base-commit.js';
import { PROTOCOL_MAX } from '../../src/protocol/limits.js';
import { LOG_FORMAT } from '../../src/storage/metadata/metadata-records.js';
import { readJson, REPOSITORY } from './golden-files.js';

type Patch = readonly [file: string, from: string | RegExp, to: string];

const NEXT_VERSION: Patch = ['model/base/package-version', /VERSION = '(.*)'/, "VERSION = '$1-next'"];

/** Uses every extension that the compatibility promise allows the next release. */
export const NEXT_RELEASE: readonly Patch[] = [
  NEXT_VERSION,
  ['protocol/limits', /PROTOCOL_MAX = \d+/, `PROTOCOL_MAX = ${PROTOCOL_MAX + 1}`],
  // A new last field in every message except `push`.
  ['protocol/codec/msgpack', 'packList(trimAbsent(list))', "packList([...list, 'added'])"],
  // A new message type, which is sent only to a peer that supports it.
  ['protocol/messages', 'MESSAGE_TABLE = {', '$& added: [127, record({})],'],
  [
    'replica/overlay/overlay',
    'this.handlers = {',
    "$& added: (turn) => turn.log('info', 'added-message', 'received the new message type'),",
  ],
  [
    'replica/overlay/overlay',
    "turn.emit({ kind: 'linked', link, hello });",
    `$& if (hello.protocol[1] > ${PROTOCOL_MAX}) turn.send(link, { type: 'added' });`,
  ],
  // New fields in the status replies to peers, in the replies to clients, and in the checkpoints of the log.
  [
    'services/diagnostics/cluster-monitor',
    /JSON\.stringify\((this\.#summarize\(.*\))\);/,
    'JSON.stringify($1, (_, one) => (one?.id || one?.role || one?.policy ? { ...one, added: 1 } : one));',
  ],
  ['reporting/snapshot/build-peer-report', 'identity: snapshot.clusterIdentity', '$&, added: 1'],
  ['storage/log/log', 'format: LOG_FORMAT,', '$& added: 1,'],
];

/** Has no protocol version and no log format in common with this build. */
export const INCOMPATIBLE_RELEASE: readonly Patch[] = [
  NEXT_VERSION,
  ['protocol/limits', /(PROTOCOL_M(?:IN|AX)) = \d+/g, `$1 = ${PROTOCOL_MAX + 1}`],
  ['storage/metadata/metadata-records', /LOG_FORMAT = \d+/, `LOG_FORMAT = ${LOG_FORMAT + 1}`],
];

/** Bundles the current sources with patches. @throws if a patch no longer applies */
export async function buildPatched(folder: string, patches: readonly Patch[]): Promise<string> {
  const sources = new Map<string, string>();
  for (const [file, from, to] of patches) {
    const path = join(REPOSITORY, 'src', `${file}.ts`);
    const before = sources.get(path) ?? readFileSync(path, 'utf8');
    const after = before.replace(from, to);
    if (after === before) throw new Error(`update this patch: src/${file}.ts lacks ${String(from)}`);
    sources.set(path, after);
  }
  const { dependencies } = readJson(join(REPOSITORY, 'package.json')) as { dependencies: object };
  await build({
    absWorkingDir: REPOSITORY,
    entryPoints: ['cli/main.ts'],
    outdir: join(folder, 'dist/bin'),
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    banner: {
      js: "import { createRequire as load } from 'node:module'; const require = load(import.meta.url);",
    },
    external: Object.keys(dependencies).filter((name) => name !== 'zod'),
    plugins: [
      {
        name: 'patches',
        setup: (bundler) =>
          bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
            const contents = sources.get(path);
            return contents === undefined ? undefined : { contents, loader: 'ts' };
          }),
      },
    ],
  });
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  symlinkSync(join(REPOSITORY, 'node_modules'), join(folder, 'node_modules'), 'junction');
  copyFileSync(join(REPOSITORY, 'cli.js'), join(folder, 'cli.js'));
  return join(folder, 'cli.js');
}

/** Returns `RUMEUR_OLD_BUILD` (a built directory or a Git ref), or else the latest release tag, if any. */
export function findOldBuild(): string | undefined {
  const configured = process.env['RUMEUR_OLD_BUILD'];
  if (configured) return configured;
  const args = ['describe', '--tags', '--abbrev=0', '--match', 'v[0-9]*', 'HEAD^'];
  const { status, stdout } = spawnSync('git', args, { cwd: REPOSITORY, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

/** Builds the result of `findOldBuild` in `folder`. It installs packages only if the lock file differs. */
export function buildOld(folder: string, source: string): string {
  if (existsSync(resolve(source, 'cli.js'))) return resolve(source, 'cli.js');
  buildBase(REPOSITORY, source, folder);
  return join(folder, 'cli.js');
}
