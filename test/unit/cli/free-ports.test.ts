import { expect, test } from '@jest/globals';
import { findFreePorts } from '../../../cli/free-ports.ts';

/** Linux chooses among about 7,000 ports, so this many unreserved ports include about 10 repetitions. */
const PORTS = 400;
const testOnLinux = process.platform === 'linux' ? test : test.skip;

testOnLinux('the OS does not choose a found port again', async () => {
  const ports: number[] = [];
  while (ports.length < PORTS) ports.push(...(await findFreePorts(1)));
  expect(new Set(ports).size).toBe(PORTS);
});

test('a server that names a found port can listen on it', async () => {
  const [port] = await findFreePorts(1);
  expect(await findFreePorts(1, port)).toEqual([port]);
});
