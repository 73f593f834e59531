import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { readFile } from 'node:fs/promises';
import type { Locator, Page } from 'playwright-core';
import type { Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { expectAccessible, inBrowser, PHONE, tabTo } from './visit.ts';

const MARKUP = '<img src=x onerror=alert(1)>';
const SLOW_MS = 90_000;

const button = (page: Page, name: string): Locator => page.getByRole('button', { name, exact: true });
const link = (page: Page, name: string): Locator => page.getByRole('link', { name, exact: true });
const field = (page: Page): Locator => page.getByLabel('Value', { exact: true });
const tagField = (page: Page): Locator => page.getByLabel('Tags, separated by commas');
const waitForText = (page: Page, where: string, hasText: string): Promise<void> =>
  page.locator(where, { hasText }).first().waitFor();
const waitForValue = (read: () => Promise<unknown>, expected: unknown): Promise<unknown> =>
  eventually('the expected value', async () => {
    expect(await read()).toEqual(expected);
    return true;
  });
const waitForKeys = (page: Page, keys: string[]): Promise<unknown> =>
  waitForValue(() => page.locator('td a').allTextContents(), keys);

const fixture = new PeerFixture();

inBrowser('the data page', (visit) => {
  let here: Peer;
  let there: Peer;
  const at = (path: string): string => `${here.url}/#/data/${path}`;

  beforeAll(async () => {
    const [port = 0] = await findFreePorts(1);
    const buckets = {
      carts: { policy: 'siblings' },
      orders: { policy: 'fww' },
      visits: { policy: 'counter' },
      tags: { policy: 'set' },
      led: { policy: 'leader', voters: [port], forward: false },
    } as const;
    // The peer named `there` uses disk storage. If it used memory storage, other peers could not show its
    // name as the writer of a value.
    there = await fixture.openWith({ buckets, name: 'there', port, dataDir: fixture.folder });
    here = await fixture.openWith({ buckets, name: 'here', peers: [port], storage: 'memory' });
  });
  afterAll(() => fixture.close());

  test(
    'finds keys by prefix, pages through them, and links to keys with special characters',
    async () => {
      const users = Array.from({ length: 1_500 }, (_, i) => `user:${1_000 + i}`);
      const odd = ['%', '..', MARKUP, '__proto__', 'z/?a=%2F#'];
      await Promise.all([...users, ...odd].map((key) => there.set(key, key)));
      await waitForValue(() => here.has('z/?a=%2F#'), true);
      const page = await visit(at(''));
      await waitForText(page, 'h1', '1,505 keys in default');
      await waitForValue(() => page.locator('.chips a').allTextContents(), ['user:', 'z/']);
      await page.keyboard.press('/');
      await page.keyboard.type('user:2');
      await waitForKeys(page, users.slice(1_000, 1_025));
      await link(page, 'Next').click();
      await page.reload();
      await waitForKeys(page, users.slice(1_025, 1_050));
      await link(page, 'Previous').click();
      await waitForKeys(page, users.slice(1_000, 1_025));
      await waitForText(page, 'td', 'there');
      for (const key of odd) {
        await page.fill('#find', key);
        await link(page, key).press('Enter');
        await waitForValue(() => field(page).inputValue(), key);
        expect(await page.locator('img').count()).toBe(0);
      }
      await page.setViewportSize(PHONE);
      expect(await page.isVisible('table')).toBe(false);
      await page.keyboard.press('Escape');
      await waitForText(page, 'td a:focus', 'z/');
      await page.goto(at('__proto__'));
      await waitForText(page, 'h1', 'no bucket __proto__');
    },
    SLOW_MS,
  );

  test(
    'never overwrites a value that the user has not seen, and preserves digits, TTL and tags',
    async () => {
      const mine = '{"id":12345678901234567890,"price":1.10,"note":"a, \\"b\\": [c]","more":[]}';
      await here.set('price', 1);
      const page = await visit(at('default/price'));
      await field(page).fill(mine);
      await there.set('price', 2, { ttlMs: 600_000, tags: ['shop', 'a, b'] });
      await link(page, 'Network').click();
      await page.locator('.map').waitFor();
      await page.goBack();
      await waitForText(page, '.concurrent-change', '2 by there');
      await waitForText(page, '.concurrent-change', 'It expires in 10 min');
      await button(page, 'Save').click();
      await waitForText(page, '.problem', 'PRECONDITION_FAILED');
      await page.keyboard.press('Escape');
      await expectAccessible(page);
      await button(page, 'Keep my version').click();
      await waitForValue(() => tagField(page).inputValue(), expect.stringContaining('"a, b"'));
      await button(page, 'Save').click();
      await waitForText(page, '.current', mine);
      expect(await field(page).inputValue()).toContain(
        '890,\n  "price": 1.10,\n  "note": "a, \\"b\\": [c]",',
      );
      const [write] = (await here.explain('price')).writes;
      // A precision of -5 digits allows a difference of 50 seconds.
      expect(write).toMatchObject({ ttlMs: expect.closeTo(600_000, -5) });
      expect((await here.entry('price'))?.tags?.toSorted()).toEqual(['a, b', 'shop']);
      expect(await link(page, 'Trace').first().getAttribute('href')).toBe(
        `#/network?write=default.${write?.version}&key=price`,
      );

      await button(page, 'Delete…').click();
      await here.set('price', 'unseen');
      await waitForText(page, '.current', 'unseen');
      await button(page, 'Delete on all peers').click();
      await waitForText(page, '.problem', 'PRECONDITION_FAILED');
      await button(page, 'Delete…').click();
      await button(page, 'Delete on all peers').click();
      await waitForValue(() => there.has('price'), false);
    },
    SLOW_MS,
  );

  test(
    'a new TTL keeps the bytes and the tags of a renewed value',
    async () => {
      const bytes = Buffer.from([0, 255, 16]);
      await here.set('renewed', bytes, { tags: ['user:7'], ttlMs: 60_000 });
      await here.touch('renewed', { ttlMs: 600_000 });
      const page = await visit(at('default/renewed'));
      await page.getByLabel('TTL in seconds').fill('');
      await button(page, 'Save').click();
      await waitForValue(async () => (await here.entry('renewed'))?.expiresAt, undefined);
      expect(await here.entry('renewed')).toMatchObject({ value: bytes, tags: ['user:7'] });
    },
    SLOW_MS,
  );

  test(
    'sets, lists and removes tags, and stores an object that is typed over a text',
    async () => {
      await here.set('city', 'Lyon');
      const page = await visit(at('default/city?prefix=city'));
      await field(page).fill('{"a":1}');
      await tagField(page).fill('fr, "a, b"');
      await page.getByLabel('TTL in seconds').fill('999999999');
      expect(await page.locator('input:invalid').count()).toBe(1);
      await page.getByLabel('TTL in seconds').fill('');
      await button(page, 'Save').click();
      await waitForText(page, 'td .tags', '"a, b"');
      expect(await here.get('city')).toEqual({ a: 1 });
      expect((await here.entry('city'))?.tags?.toSorted()).toEqual(['a, b', 'fr']);
      await waitForText(page, '.current', '{"a":1}');
      await tagField(page).fill('');
      await button(page, 'Save').click();
      await waitForValue(async () => (await here.entry('city'))?.tags, undefined);
    },
    SLOW_MS,
  );

  test(
    'a draft does not follow into a new bucket with the same name',
    async () => {
      await here.createBucket('notes');
      const page = await visit(at('notes/k'));
      await field(page).fill('for the old bucket');
      await here.deleteBucket('notes');
      await here.createBucket('notes');
      await here.set('k', 'new', { bucket: 'notes' });
      await waitForValue(() => field(page).inputValue(), 'new');
    },
    SLOW_MS,
  );

  test(
    'resolves siblings by keyboard, and keeps a concurrent write',
    async () => {
      const bucket = 'carts';
      const getValues = async (key: string): Promise<unknown[]> =>
        (await there.siblings(key, { bucket })).values.map(({ value }) => value);
      await here.set('a', [], { bucket });
      const staleContext = { bucket, context: (await here.siblings('a', { bucket })).context };
      await here.set('b', ['milk', 'eggs'], staleContext);
      await here.set('b', ['milk', 'coffee'], staleContext);
      await here.set('c', Uint8Array.of(1), staleContext);
      await here.set('c', 'text', staleContext);
      const page = await visit(at('carts?conflicts=1'));
      await waitForKeys(page, ['b', 'c']);
      await tabTo(button(page, 'Save and resolve'));
      await expectAccessible(page);
      await page.keyboard.press('Enter');
      await waitForValue(() => getValues('b'), [['milk', 'eggs', 'coffee']]);

      await link(page, 'c').click();
      await page.getByRole('radio', { name: 'bytes' }).check();
      await button(page, 'Save and resolve').click();
      await waitForValue(() => getValues('c'), [Uint8Array.of(1)]);

      await here.set('c', 'again', staleContext);
      await field(page).fill('mine');
      await here.set('c', 'late', staleContext);
      await waitForText(page, '.concurrent-change', 'late');
      await button(page, 'Save and resolve').click();
      await waitForValue(() => getValues('c'), ['late', 'mine']);
    },
    SLOW_MS,
  );

  test(
    'shows a suitable editor for each policy',
    async () => {
      const page = await visit(at('orders'));
      await link(page, 'New key').click();
      await page.getByLabel('Key name').fill('first');
      await page.keyboard.press('Enter');
      await field(page).fill('for ever');
      await button(page, 'Save').click();
      await waitForText(page, '.editor', 'cannot be changed or deleted');

      await there.incr('home', 5, { bucket: 'visits' });
      await page.goto(at('visits/home'));
      await button(page, 'Decrement').click();
      await waitForText(page, '.counted', '4');
      await page.getByLabel('Bound').fill('4');
      await button(page, 'Decrement').click();
      await waitForText(page, '.problem', 'would be below 4');

      await there.set('product', { name: 'Tea', note: 1 });
      await page.goto(at('default/product'));
      await page.getByLabel('Change one field').fill('note');
      await button(page, 'Remove field').click();
      await waitForValue(() => there.get('product'), { name: 'Tea' });
      await page.getByLabel('To this JSON').fill('null');
      await button(page, 'Set field').click();
      await waitForValue(() => there.get('product'), { name: 'Tea', note: null });
      await expectAccessible(page);
      await there.delete('product');

      await there.sadd('post', ['old'], { bucket: 'tags' });
      await page.goto(at('tags/post'));
      await page.getByLabel('New member').fill(MARKUP);
      await page.keyboard.press('Enter');
      await button(page, 'Remove old').click();
      await waitForValue(() => there.get('post', { bucket: 'tags' }), [MARKUP]);
      await expectAccessible(page);

      await page.goto(at('led/seat'));
      await waitForText(page, 'nav', 'there leads');
      await field(page).fill('12');
      await button(page, 'Save').click();
      const href = await link(page, 'Open this key at there').getAttribute('href');
      const leader = new URL(href ?? '');
      expect(leader.port).toEqual(new URL(there.url).port);
      expect(leader.hash).toBe('#/data/led/seat');
    },
    SLOW_MS,
  );

  test(
    'loads binary and large values only on request',
    async () => {
      const large = 'x'.repeat(500_000);
      await here.set('large', large);
      await here.set('logo', Uint8Array.of(0, 255, 16));
      const page = await visit(at('default/large?prefix=l'));
      await waitForText(page, 'td', '(500 kB)');
      await waitForText(page, '.lazy-value', 'A large value, 500 kB');
      const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download').click()]);
      expect(await readFile(await download.path(), 'utf8')).toBe(`"${large}"`);
      await link(page, 'logo').click();
      await waitForText(page, '.lazy-value', 'Bytes');
      await button(page, 'Show').click();
      await waitForText(page, '.lazy-value', '00 ff 10');
    },
    SLOW_MS,
  );
});
