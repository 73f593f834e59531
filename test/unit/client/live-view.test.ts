/** Drives a view with scripted feeds, for the orders of events that a real peer rarely produces. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { CallGuard } from '../../../src/client/call-guard.ts';
import { Lifetime } from '../../../src/client/lifetime.ts';
import { View } from '../../../src/client/live-view.ts';
import type { StreamOptions } from '../../../src/contract/types/options.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';

type Step = object | 'disconnected';
const MAX_BYTES = 100_000;
const UP_TO_DATE = { upToDate: true, cursor: 'c' };
const EXPIRED = new RumeurError('CURSOR_EXPIRED', 'expired');
const buildChange = (key: string) => ({ key, value: '1', cursor: 'c' });

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

function openView(...feeds: Step[][]) {
  async function* stream(_name: string, _args: unknown, { onStatus }: StreamOptions) {
    const steps = await Promise.resolve(feeds.shift() ?? []);
    for (const step of steps) {
      if (step instanceof RumeurError) throw step;
      if (step === 'disconnected') onStatus?.(step);
      else yield step;
    }
    await new Promise(() => undefined);
  }
  const lifetime = new Lifetime(undefined, undefined, jest.fn());
  const view = new View({ stream, lifetime, invoker: {} } as unknown as CallGuard, (_key, text) => text, {
    maxBytes: MAX_BYTES,
  });
  const shown: string[] = [];
  view.subscribe(() => {
    const { status, entries } = view.getSnapshot();
    shown.push(`${status} ${entries.map(({ key }) => key).join()}`);
  });
  return { view, shown, lifetime };
}

test('reloads after an expired cursor, swaps once, and reports a repeated failure once', async () => {
  const { shown } = openView(
    [buildChange('gone'), buildChange('kept'), UP_TO_DATE, EXPIRED],
    [buildChange('brief'), 'disconnected', EXPIRED],
    [buildChange('new'), buildChange('kept'), UP_TO_DATE],
  );
  await jest.advanceTimersByTimeAsync(60_000);
  expect(shown).toEqual(['live gone,kept', 'stale gone,kept', 'live kept,new']);
});

test('may exceed its limit while it catches up, because a delete can arrive after a new key', async () => {
  const value = '1'.repeat(0.3 * MAX_BYTES);
  const { shown } = openView([
    { ...buildChange('old'), value },
    UP_TO_DATE,
    'disconnected',
    { ...buildChange('new'), value },
    { key: 'old', cursor: 'c' },
    UP_TO_DATE,
    { ...buildChange('more'), value },
  ]);
  await jest.advanceTimersByTimeAsync(60_000);
  expect(shown).toEqual(['live old', 'stale old', 'live new', 'failed new']);
});

test('leaves no timer if a listener closes the view on a failure', async () => {
  const { view } = openView([EXPIRED]);
  view.subscribe(view.close);
  await jest.advanceTimersByTimeAsync(0);
  expect(jest.getTimerCount()).toBe(0);
});

test('leaves no timer if the database closes between two attempts', async () => {
  const { lifetime } = openView([EXPIRED]);
  await jest.advanceTimersByTimeAsync(0);
  expect(jest.getTimerCount()).toBe(1);
  await lifetime.close();
  expect(jest.getTimerCount()).toBe(0);
});
