import { existsSync } from 'node:fs';
import { chromium, type Browser, type BrowserContext, type LaunchOptions } from 'playwright-core';

const NOT_FOUND_MESSAGE =
  'no Chromium found: install it (Debian: apt-get install chromium), or set RUMEUR_CHROMIUM to its executable';

/** The usual install paths of Chromium and Chrome. */
const INSTALL_PATHS = [
  '/usr/bin/chromium',
  '/usr/bin/chromium-browser',
  '/usr/bin/google-chrome',
  '/usr/bin/google-chrome-stable',
  '/snap/bin/chromium',
  '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
  '/Applications/Chromium.app/Contents/MacOS/Chromium',
  'C:\\Program Files\\Google\\Chrome\\Application\\chrome.exe',
];

/**
 * Launches a headless browser. Set `RUMEUR_CHROMIUM` to its executable if it is not in a usual path.
 * @throws Error if no browser is found
 */
export async function launchChromium(moreArguments: readonly string[] = []): Promise<Browser> {
  return chromium.launch(buildLaunchOptions(moreArguments));
}

/** Like `launchChromium`, with a profile on disk. Closing the profile ends its browser. */
export async function launchChromiumProfile(
  folder: string,
  moreArguments: readonly string[] = [],
): Promise<BrowserContext> {
  return chromium.launchPersistentContext(folder, buildLaunchOptions(moreArguments));
}

function buildLaunchOptions(moreArguments: readonly string[]): LaunchOptions {
  const named = process.env['RUMEUR_CHROMIUM'];
  if (named !== undefined && !existsSync(named)) {
    throw new Error(`RUMEUR_CHROMIUM is set, but ${named} does not exist`);
  }
  const executablePath = named ?? INSTALL_PATHS.find((path) => existsSync(path));
  if (executablePath === undefined) throw new Error(NOT_FOUND_MESSAGE);
  return {
    executablePath,
    headless: true,
    args: [
      '--no-sandbox',
      '--disable-gpu',
      '--disable-background-networking',
      '--no-first-run',
      ...moreArguments,
    ],
  };
}
