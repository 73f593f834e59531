import { afterEach, expect, jest, test } from '@jest/globals';
import fs from 'node:fs/promises';
import process from 'node:process';
import * as liveness from '../../../src/storage/lock/liveness-socket.ts';
import { temporaryFolder } from '../../unit/storage/folder.ts';

const realpath = jest.fn<() => Promise<string>>();
const openLivenessSocket = jest.fn<(name: string) => void>();
jest.unstable_mockModule('node:fs/promises', () => ({ ...fs, realpath }));
jest.unstable_mockModule('../../../src/storage/lock/liveness-socket.ts', () => ({
  ...liveness,
  openLivenessSocket,
}));
const { lockDirectory } = await import('../../../src/storage/lock/directory-lock.ts');

const folder = temporaryFolder();
const { platform } = process;
afterEach(() => {
  Object.defineProperty(process, 'platform', { value: platform });
  openLivenessSocket.mockClear();
});

test.each(['EISDIR', 'UNKNOWN'])(
  'Windows gives a directory one lock if realpath fails with %s',
  async (code) => {
    Object.defineProperty(process, 'platform', { value: 'win32' });
    realpath.mockRejectedValue(Object.assign(new Error(code), { code }));
    await lockDirectory(folder());
    await lockDirectory(`${folder()}/.`);
    const [first, second] = openLivenessSocket.mock.calls.flat();
    expect(first).toContain('pipe');
    expect(second).toBe(first);
  },
);
