// Reads commands from the terminal, and runs them at the sites of the chain.
import { createInterface } from 'node:readline';
import { editProduct, eraseCustomer, readBooks, sell } from './books.mjs';
import { openChain, SHOPS } from './chain.mjs';

const HELP = `
The sites are office, ${SHOPS.join(' and ')}. Type these commands, for example in this order:

  cut lyon                        cut the line of a shop
  sell lyon latte zoe             sell a product, optionally to a customer
  rename lyon latte Grand latte   change the name of a product
  price office latte 550          change its price, in cents
  books                           show the books of each site
  heal lyon                       repair the line
  books
  erase zoe                       erase a customer's orders and points, at the office

Ctrl-C stops the sites and deletes their data.`;

const { office, sites, lines, close } = await openChain();

/** @template T @param {Map<string, T>} map @param {string} name */
function pick(map, name) {
  const found = map.get(name);
  if (!found) throw new Error(`name one of these sites: ${[...map.keys()].join(', ')}`);
  return found;
}

/** @param {{ key: string, value: unknown }[]} rows */
const formatRows = (rows) =>
  rows.map(({ key, value }) => `${key} ${JSON.stringify(value)}`).join(', ') || 'none';

/** @param {string} name @param {import('rumeur').Peer} site */
async function formatBooks(name, site) {
  const books = await readBooks(site, site === office ? SHOPS : [name]);
  const rows = Object.entries(books).map(([title, list]) => `  ${title.padEnd(9)} ${formatRows(list)}`);
  return [name, ...rows].join('\n');
}

async function describeMissingWrites() {
  const peers = await office.getPeers();
  const cutOff = peers.filter(({ state }) => state !== 'connected');
  return cutOff.map(({ name, completeUpTo }) => {
    const time = completeUpTo ? new Date(completeUpTo).toLocaleTimeString() : 'an unknown time';
    return `The office has the writes of ${name} up to ${time}.`;
  });
}

/** @type {Record<string, (...words: string[]) => Promise<string>>} */
const COMMANDS = {
  async cut(shop) {
    pick(lines, shop).cut();
    return `${shop} is cut off.`;
  },
  async heal(shop) {
    pick(lines, shop).heal();
    await pick(sites, shop).whenSynced();
    // The office relays the writes to the other shops.
    const linked = SHOPS.filter((name) => !pick(lines, name).isCut());
    await Promise.all(linked.map((name) => pick(sites, name).whenSynced()));
    return `${shop} is in sync.`;
  },
  async sell(shop, product, customer) {
    pick(lines, shop);
    if (!product) throw new Error('name the product, as in "sell lyon latte"');
    const price = await sell(pick(sites, shop), shop, product, customer);
    return `Sold for ${price} cents.`;
  },
  async rename(site, product, ...words) {
    if (words.length === 0) throw new Error('give the new name, as in "rename lyon latte Grand latte"');
    await editProduct(pick(sites, site), product, { name: words.join(' ') });
    return 'Renamed.';
  },
  async price(site, product, cents) {
    if (!/^\d{1,9}$/.test(cents)) throw new Error('give the price in cents, as in "price office latte 550"');
    await editProduct(pick(sites, site), product, { price: Number(cents) });
    return 'Repriced.';
  },
  async erase(customer) {
    if (!customer) throw new Error('name the customer, as in "erase zoe"');
    await eraseCustomer(office, SHOPS, customer);
    return 'Erased.';
  },
  async books() {
    const books = await Promise.all([...sites].map(([name, site]) => formatBooks(name, site)));
    return [...books, ...(await describeMissingWrites())].join('\n');
  },
};

/** @param {string} line */
async function run(line) {
  const [name, ...words] = line.trim().split(/\s+/);
  if (!Object.hasOwn(COMMANDS, name)) return HELP;
  return COMMANDS[name](...words).catch((/** @type {Error} */ error) => `Failed: ${error.message}`);
}

console.log(`The chain of shops is running.\n${HELP}`);
const terminal = createInterface({ input: process.stdin, output: process.stdout, prompt: '\n> ' });
let isOpen = true;
terminal.on('close', () => {
  isOpen = false;
});
async function stop() {
  await close();
  process.exit();
}
terminal.on('SIGINT', stop);
process.on('SIGINT', stop).on('SIGTERM', stop);
terminal.prompt();
for await (const line of terminal) {
  console.log(await run(line));
  if (isOpen) terminal.prompt();
}
await stop();
