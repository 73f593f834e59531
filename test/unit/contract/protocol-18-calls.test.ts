import { expect, jest, test } from '@jest/globals';
import { callProtocol18 } from '../../../src/contract/operations/protocol-18-options.ts';

test.each([true, false])('has becomes a get at a peer of 0.1.0 (found: %s)', async (found) => {
  const send = jest.fn((_name: string, _options: object) =>
    Promise.resolve({ found, value: null, session: 's' }),
  );
  expect(await callProtocol18('has', { bucket: 'b' }, send)).toEqual({ value: found, session: 's' });
  expect(send).toHaveBeenCalledWith('get', { bucket: 'b' });
});

test.each([
  ['count', {}],
  ['sismember', {}],
  ['scard', {}],
  ['keys', { tag: 't' }],
  ['entries', { tag: 't' }],
])('%s %j is refused by name, and not sent to a peer of 0.1.0', async (name, options) => {
  const send = jest.fn(() => Promise.resolve({ value: null }));
  const refusal = { code: 'INVALID_STATE', message: expect.stringContaining(name) };
  await expect(callProtocol18(name, options, send)).rejects.toMatchObject(refusal);
  expect(send).not.toHaveBeenCalled();
});
