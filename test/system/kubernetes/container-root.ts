/** Runs programs in a container-like root file system, without a container engine. It needs root. */
import { execFileSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { findProgram, requireProgram } from '../../tools/programs.ts';

export const CONTAINER_PATH = '/usr/local/bin:/usr/bin:/bin';
const UTILITIES = ['env', 'mkdir', 'chmod', 'chown', 'ln', 'rm'];

/** Creates a stand-in for the `node` base image from the Node.js, shell and utilities of this machine. */
export function createBaseRoot(root: string): void {
  const programs = new Map([
    ['/usr/local/bin/node', process.execPath],
    ['/bin/sh', '/bin/sh'],
    ...UTILITIES.map((name) => [`/usr/bin/${name}`, findProgram(name) ?? name] as const),
  ]);
  const linked = execFileSync('ldd', [...programs.values()], { encoding: 'utf8' });
  // ldd prints the path of each library before its address, as in `/lib/libc.so.6 (0x7f00)`.
  const libraries = new Set(linked.match(/\/\S+(?= \(0x)/g));
  for (const [target, source] of programs) cpSync(realpathSync(source), join(root, target));
  for (const path of libraries) cpSync(realpathSync(path), join(root, path));
  for (const folder of ['etc', 'root', 'tmp']) mkdirSync(join(root, folder));
  chmodSync(join(root, 'tmp'), 0o1777);
}

export interface ContainerSettings {
  readonly root: string;
  /** The name of a network namespace. */
  readonly network: string;
  readonly hostname: string;
  readonly uid: number;
  readonly gid: number;
  readonly workingDir: string;
  /** Entries of the form `NAME=value`. A later entry overrides an earlier one. */
  readonly env: readonly string[];
  readonly mounts: readonly { source: string; target: string; readOnly?: boolean | undefined }[];
}

const quote = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`;

/**
 * Writes a script that runs its arguments in the container, where the root file system is read-only. The
 * command replaces the script's process, so it receives the signals.
 */
export function writeEnterScript(file: string, settings: ContainerSettings): void {
  const { root, network, hostname, uid, gid, workingDir, env } = settings;
  const mounts = [
    { source: root, target: '/', readOnly: true },
    ...['/proc', '/dev'].map((path) => ({ source: path, target: path, readOnly: false })),
    ...settings.mounts,
  ];
  for (const { target } of mounts) mkdirSync(join(root, target), { recursive: true });
  const mount = requireProgram('mount');
  const unshare = requireProgram('unshare');
  const inside = [
    `echo ${hostname} > /proc/sys/kernel/hostname`,
    ...mounts.map(
      ({ source, target, readOnly }) =>
        `${mount} --bind -o ${readOnly ? 'ro' : 'rw'} ${quote(source)} ${quote(join(root, target))}`,
    ),
    `exec env -i ${env.map(quote).join(' ')} ${unshare} --root=${quote(root)} --wd=${workingDir} ` +
      `--setgid=${gid} --setuid=${uid} "$@"`,
  ].join('\n');
  const enter = `${requireProgram('ip')} netns exec ${network} ${unshare} --mount --uts`;
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `#!/bin/sh\nexec ${enter} sh -ec ${quote(inside)} sh "$@"\n`, { mode: 0o700 });
}
