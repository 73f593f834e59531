/** Windows refuses the ports that Hyper-V, WSL or Docker has reserved with `EACCES`. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { Server } from 'node:net';
import { findFreePorts, findNextFreePort } from '../../../cli/free-ports.ts';

beforeEach(() => {
  const error = Object.assign(new Error('listen EACCES'), { code: 'EACCES' });
  jest.spyOn(Server.prototype, 'listen').mockImplementationOnce(function (this: Server) {
    process.nextTick(() => this.emit('error', error));
    return this;
  });
});
afterEach(() => {
  jest.restoreAllMocks();
});

test.each([
  [1023, 'from 1024'],
  [1024, 'reserves'],
])('the hint for port %i says "%s"', async (port, words) => {
  await expect(findFreePorts(1, port)).rejects.toMatchObject({ hint: expect.stringContaining(words) });
});

test('the search for a free port skips a reserved one', async () => {
  expect(await findNextFreePort(20_000, '127.0.0.1')).toBeGreaterThan(20_000);
});
