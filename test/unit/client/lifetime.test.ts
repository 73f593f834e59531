import { expect, jest, test } from '@jest/globals';
import { Lifetime } from '../../../src/client/lifetime.ts';

test('a database keeps no listener of a closed session', () => {
  const database = new Lifetime();
  const session = new Lifetime(new Lifetime(database));
  const endStream = jest.fn();
  session.onClose(endStream);
  void session.close();
  void database.close();
  expect(endStream).toHaveBeenCalledTimes(1);
});
