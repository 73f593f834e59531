import { expect, test } from '@jest/globals';
import { ClientTable } from '../../../../src/services/diagnostics/client-table.ts';

const SOURCE = { token: 'shop', address: '10.0.0.1', port: 1, transport: 'socket.io' } as const;
const SET = { name: 'set', access: 'write' } as const;

test('a client that reconnects for each call ranks above thousands that were busy earlier', () => {
  let now = 0;
  const table = new ClientTable(() => now);
  for (let port = 0; port < 2000; port++) {
    const usage = table.open({ ...SOURCE, port });
    for (let i = 0; i < 20; i++) usage.countCall(SET);
  }
  table.endInterval();
  table.endInterval();
  for (let port = 0; port < 10; port++) {
    const usage = table.open({ ...SOURCE, port });
    usage.countCall(SET);
    table.close(usage);
  }
  now = 2000;
  expect(table.list(1)).toMatchObject({
    total: 2001,
    clients: [{ isGroup: true, port: null, writes: 10, callsPerSecond: 5, ageMs: 2000 }],
  });
});

test('groups are bounded, and end after ten idle minutes', () => {
  const table = new ClientTable();
  for (let i = 0; i < 5000; i++) table.openGroup({ ...SOURCE, token: `user${i}` });
  expect(table.list(1).total).toBeLessThanOrEqual(2000);
  for (let i = 0; i < 300; i++) table.endInterval();
  expect(table.list(1).total).toBe(0);
});
