// npm run generate -- pictures: takes the screenshots in docs/console from a demo cluster.
// Review them before you commit them.
// Compress the files afterwards with `pngquant --force --ext .png --nofs --strip 48 docs/console/*.png`
// and then `zopflipng`, because they are part of the package.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { PageScreenshotOptions } from 'playwright-core';
import { openConnection } from '../cli/connection.ts';
import type { Fault } from '../src/contract/demo-fault.ts';
import { launchChromium } from '../test/system/browser/chromium.ts';

const resolvePath = (path: string): string => fileURLToPath(new URL(`../${path}`, import.meta.url));
const CITIES = ['Lyon', 'Nice', 'Lille', 'Rennes', 'Metz', 'Brest', 'Nantes', 'Dijon'];

const browser = await launchChromium();
const demo = spawn(process.execPath, [resolvePath('cli.js'), 'demo', '8', '--port', '0', '--json'], {
  stdio: ['ignore', 'pipe', 'inherit'],
});
const [readyLine] = (await once(createInterface({ input: demo.stdout }), 'line')) as [string];
const { peers } = JSON.parse(readyLine) as { peers: [{ url: string }, ...{ url: string }[]] };
const clients = await Promise.all(peers.map(({ url }) => openConnection(url, 20_000)));
const page = await browser.newPage({ viewport: { width: 1280, height: 892 }, reducedMotion: 'reduce' });

/** @param peer the number in the peer's name */
function at(peer: number): (typeof clients)[number] {
  const client = clients[peer - 1];
  if (!client) throw new Error(`the demo has no peer${peer}`);
  return client;
}

const injectFault = (fault: Fault) => at(1).call('fault', fault, {});

async function open(address: string, ...expectedTexts: (string | RegExp)[]): Promise<void> {
  await page.goto(`${peers[0].url}/#/${address}`);
  for (const text of expectedTexts) await page.getByText(text).first().waitFor();
}

async function takeScreenshot(name: string, options: PageScreenshotOptions = {}): Promise<void> {
  await page.evaluate('scrollTo(0, 0)');
  await page.screenshot({ path: resolvePath(`docs/console/${name}.png`), ...options });
  console.log(`docs/console/${name}.png`);
}

async function isolatePeers(...side: string[]): Promise<void> {
  const { value: healed } = await injectFault({ do: 'heal' });
  const links = healed.links.map(({ ends }) => ends);
  await injectFault({ do: 'cut', links: links.filter(([a, b]) => side.includes(a) !== side.includes(b)) });
}

/** Writes keys at a rate that rises and falls, so that the charts are not flat. */
async function generateLoad(seconds: number): Promise<void> {
  for (let i = 0, end = Date.now() + 1000 * seconds; Date.now() < end; i++) {
    await at(1 + (i % 4)).call('set', `city/${String(CITIES[i % 8])}`, { visits: i }, {});
    await page.waitForTimeout(60 + 40 * Math.sin(Date.now() / 4000));
  }
}

try {
  await open('network');
  await generateLoad(18);
  await isolatePeers('peer7');
  await generateLoad(6);
  await injectFault({ do: 'heal' });
  await injectFault({ do: 'kill', peer: 'peer8' });
  await generateLoad(6);
  await injectFault({ do: 'start', peer: 'peer8' });
  await open('metrics');
  await generateLoad(18);
  await takeScreenshot('metrics', { fullPage: true });

  const { value: written } = await at(4).call('set', 'MonChamp', 42, {});
  await open(
    `network?write=default.${written.version}`,
    'peers are in sync',
    /MonChamp changed by peer4, 8 of 8/,
  );
  await page.getByRole('slider').fill('720');
  await page.getByRole('slider').blur();
  await takeScreenshot('network');

  await isolatePeers('peer5', 'peer6', 'peer7', 'peer8');
  await at(6).call('set', 'cart:219', ['milk', 'coffee'], { bucket: 'carts' });
  await at(1).call('set', 'cart:218', ['bread', 'butter'], { bucket: 'carts' });
  await at(1).call('set', 'cart:219', ['milk', 'eggs'], { bucket: 'carts' });
  await open('network', 'partitioned into groups', /cart:219 changed by peer1, 4 of 8/);
  await takeScreenshot('cut');

  await injectFault({ do: 'heal' });
  await open('data/carts/cart:219', 'Save and resolve');
  await takeScreenshot('conflict', { clip: { x: 0, y: 0, width: 1280, height: 680 } });
  await page.getByText('Save and resolve').click();

  const { value: voters } = await at(1).call('voters', {});
  if (!voters.leader) throw new Error('the demo has no leader');
  await isolatePeers(voters.leader.name);
  await open('network?theme=dark', 'no more may fail', 'in the pre-vote');
  await takeScreenshot('leader', { fullPage: true });

  await open('simulate', 'Broadcast trees reach');
  await takeScreenshot('simulate', { fullPage: true });
} finally {
  for (const client of clients) client.close();
  demo.kill();
  await browser.close();
}
