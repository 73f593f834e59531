// Starts the head office and the shops in one process. In a real chain, each runs on its own machine.
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Peer } from 'rumeur';
import { addProduct, createBuckets, deliver } from './books.mjs';
import { openLine } from './line.mjs';

export const SHOPS = ['lyon', 'nice'];
const PRODUCTS = { espresso: { name: 'Espresso', price: 200 }, latte: { name: 'Latte', price: 450 } };
const FIRST_DELIVERY = 100;

export async function openChain() {
  const folder = await mkdtempDisposable(join(tmpdir(), 'rumeur-shops-'));
  /** @param {string} name @param {Record<string, string>} labels @param {number[]} peers */
  const open = (name, labels, peers) =>
    Peer.open({
      name,
      labels,
      peers,
      port: 0,
      dataDir: join(folder.path, name),
      // A shop links only to the head office.
      gossip: { discovery: false },
      log: { level: 'error' },
    });

  const office = await open('office', { role: 'office' }, []);
  const sites = new Map([['office', office]]);
  const lines = new Map();
  for (const shop of SHOPS) {
    const line = await openLine(office.port);
    lines.set(shop, line);
    sites.set(shop, await open(shop, { shop }, [line.port]));
  }
  const peers = [...sites.values()];
  const whenSynced = () => Promise.all(peers.map((peer) => peer.whenSynced()));
  await whenSynced();

  await createBuckets(office, SHOPS);
  for (const [id, product] of Object.entries(PRODUCTS)) {
    await addProduct(office, id, product);
    for (const shop of SHOPS) await deliver(office, shop, id, FIRST_DELIVERY);
  }
  await whenSynced();

  async function close() {
    await Promise.all(peers.map((peer) => peer.close()));
    await folder.remove();
  }
  return { office, sites, lines, close };
}
