import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import type { Browser } from 'playwright-core';
import { PeerProcess } from '../../../cli/demo/peer-process.js';
import { launchChromium } from '../../../test/system/browser/chromium.js';
import { parsePositive } from '../../../test/tools/parse-positive.js';
import { describeMachine } from '../../harness/machine-info.js';
import { quantile, formatNumber, formatSeries, sum } from '../../harness/stats.js';

const CLUSTER_SCRIPT = fileURLToPath(new URL('cluster.js', import.meta.url));
const LOADS = 7;
const ROWS = 6;
const MINUTE_MS = 60_000;
const FRAME_SAMPLE_MS = 10_000;

const { peers, rate, minutes } = new Command('npm run bench -- console')
  .description('Measures the console in Chromium: load time, and frame rate and memory under load.')
  .option('--peers <n>', 'number of peers, all in one process', parsePositive, 50)
  .option('--rate <n>', 'writes per second', parsePositive, 1_000)
  .option('--minutes <n>', 'how long the page stays open', parsePositive, 1)
  .parse()
  .opts<{ peers: number; rate: number; minutes: number }>();

async function nextMessage<T>(child: ChildProcess): Promise<T> {
  const [message] = (await once(child, 'message')) as [T];
  return message;
}

async function withCluster<T>(
  count: number,
  writes: number,
  use: (url: string, child: ChildProcess) => Promise<T>,
): Promise<T> {
  const args = ['--expose-gc', CLUSTER_SCRIPT, String(count), String(writes)];
  const cluster = new PeerProcess(args, { ipc: 'json' });
  try {
    const url = await nextMessage<string>(cluster.child);
    return await use(url, cluster.child);
  } finally {
    await cluster.stop('SIGTERM');
  }
}

/** Measures the time from navigation until the console shows the cluster map, with an empty browser cache. */
async function load(browser: Browser, url: string): Promise<{ ms: number; bytes: number }> {
  const page = await browser.newPage();
  await page.addInitScript(`window.ready = new Promise((resolve) => {
    const observer = new MutationObserver(() => {
      if (document.querySelector('.map')) resolve(performance.now());
    });
    observer.observe(document, { childList: true, subtree: true });
  })`);
  await page.goto(url, { waitUntil: 'commit' });
  const ms = await page.evaluate<number>('window.ready');
  const bytes = await page.evaluate<number>(
    'performance.getEntries().reduce((sum, one) => sum + (one.encodedBodySize ?? 0), 0)',
  );
  await page.close();
  return { ms, bytes };
}

/** A script that returns the intervals between frames over ten seconds. */
const FRAMES = `new Promise((resolve) => {
  const times = [];
  const frame = (at) => {
    times.push(at);
    if (at - times[0] < ${FRAME_SAMPLE_MS}) requestAnimationFrame(frame);
    else resolve(times.slice(1).map((time, i) => time - times[i]));
  };
  requestAnimationFrame(frame);
})`;

async function watch(browser: Browser, url: string, child: ChildProcess): Promise<void> {
  const page = await browser.newPage();
  const devtools = await page.context().newCDPSession(page);
  await page.goto(url);
  await page.locator('.lanes').waitFor({ timeout: 120_000 });
  console.log(
    '| minute | frames/s | p99 ms | page heap MB | DOM nodes | peers heap MB | page status |\n|---|---|---|---|---|---|---|',
  );
  for (let row = 1; row <= ROWS; row++) {
    await page.waitForTimeout((MINUTE_MS * minutes) / ROWS - FRAME_SAMPLE_MS);
    const gaps = await page.evaluate<number[]>(FRAMES);
    await devtools.send('HeapProfiler.collectGarbage');
    const [{ usedSize }, { nodes }] = await Promise.all([
      devtools.send('Runtime.getHeapUsage'),
      devtools.send('Memory.getDOMCounters'),
    ]);
    const label = (await page.locator('.side h2 span').allTextContents()).join('; ');
    child.send('heap');
    const figures = [
      (row * minutes) / ROWS,
      (1_000 * gaps.length) / sum(gaps),
      quantile(gaps, 0.99),
      usedSize / 1e6,
      nodes,
      (await nextMessage<number>(child)) / 1e6,
    ];
    console.log(`| ${figures.map((figure) => formatNumber(figure)).join(' | ')} | ${label} |`);
  }
}

const browser = await launchChromium();
try {
  const { cpu, cores, node } = describeMachine();
  console.log(`${cores} cores of ${cpu}, Node ${node}, Chromium ${browser.version()} without a GPU\n`);
  const loads = [];
  for (let i = 0; i < LOADS; i++) loads.push(await withCluster(3, 0, (url) => load(browser, url)));
  const readyMs = formatSeries(loads.map(({ ms }) => ms));
  console.log(
    `First page load with three newly started peers: ${loads[0]?.bytes} bytes, ready after ${readyMs} ms\n`,
  );
  await withCluster(peers, rate, (url, child) => watch(browser, url, child));
} finally {
  await browser.close();
}
