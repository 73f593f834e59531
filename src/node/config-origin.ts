/** The origin of a config is its file, or else the program that built it. An edit of the config keeps it. */
import { access } from 'node:fs/promises';
import { dirname, parse, relative, resolve } from 'node:path';

/** A path is relative to the folder that contains `.rumeur`, so that the folder can move. */
export interface ConfigOrigin {
  readonly kind: 'file' | 'program';
  readonly path: string;
}

/** How the origin of a stopped peer relates to that of a new one. */
export type OriginMatch = 'same-file' | 'removed-file' | 'same-program' | 'distinct' | 'unknown';

/** @param configFile the absolute path of the file that has set the peer's name, if any */
export function findOrigin(folder: string, configFile: string | undefined): ConfigOrigin | undefined {
  if (configFile !== undefined) return { kind: 'file', path: relative(folder, configFile) };
  const [, script] = process.argv;
  return script === undefined ? undefined : { kind: 'program', path: relative(folder, script) };
}

export async function matchOrigins(
  folder: string,
  former: ConfigOrigin | undefined,
  current: ConfigOrigin | undefined,
): Promise<OriginMatch> {
  if (!former) return 'unknown';
  const exists = await access(resolve(folder, former.path)).then(
    () => true,
    () => false,
  );
  // A file elsewhere may be a sample config, whose path changes with the installation.
  const wasInFolder = former.kind === 'file' && dirname(former.path) === '.';
  if (wasInFolder && !exists) return 'removed-file';
  if (former.kind !== current?.kind) return 'unknown';
  if (former.kind === 'file') return former.path === current.path ? 'same-file' : 'distinct';
  // A build or a release can give a program another folder and another extension.
  if (parse(former.path).name === parse(current.path).name) return 'same-program';
  return exists ? 'distinct' : 'unknown';
}
