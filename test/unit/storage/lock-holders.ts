import { afterEach, expect } from '@jest/globals';
import { temporaryFolder } from './folder.ts';
import { LockChild } from './lock-child.ts';

// Helpers for the tests of the data directory lock. Importing this module registers the cleanup hooks.
export const folder = temporaryFolder();
const children: LockChild[] = [];
export const start = (args: readonly string[], before?: readonly string[]): LockChild => {
  const child = new LockChild(args, before);
  children.push(child);
  return child;
};
export const hold = async (directory = folder(), before?: readonly string[]): Promise<LockChild> => {
  const child = start(['hold', directory], before);
  expect(await child.next()).toEqual({ at: 'held' });
  return child;
};
export const inUseBy = (holder: string, directory = folder()): object => ({
  code: 'IN_USE',
  message: `the data directory ${directory} is in use by ${holder}`,
  hint: 'stop that peer, or give this peer a different dataDir, or storage: "memory" if it needs no disk. To share one peer, call openShared() in every process',
});

afterEach(() => Promise.all(children.splice(0).map((child) => child.kill())));
