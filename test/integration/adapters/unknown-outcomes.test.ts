/** The reply to a write is lost, before or after the peer has applied it. */
import { afterAll, describe, expect, jest, test } from '@jest/globals';
import type { SessionData } from 'express-session';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { RumeurError } from '../../../src/index.ts';
import { RumeurStore } from '../../../src/integrations/express-session.ts';
import { RumeurSessionStore } from '../../../src/integrations/fastify-session.ts';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.ts';
import { RateLimiter } from '../../../src/integrations/rate-limit.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { createApp, logIn } from './stores/fastify-app.ts';

const fixture = new PeerFixture();
const peer = await fixture.openWith({ buckets: { limits: { policy: 'counter' } } });
afterAll(() => fixture.close());

const UNKNOWN = new RumeurError('OUTCOME_UNKNOWN', 'the connection was lost');
const createSession = () => ({ cookie: { originalMaxAge: null } }) as unknown as SessionData;

describe.each([true, false])('with the first attempt applied: %s', (isApplied) => {
  const bucket = peer.bucket('default');
  const keyv = new RumeurKeyvStore(bucket);
  const sessions = new RumeurStore(bucket);

  /** @param meanwhile runs before the caller learns that the outcome is unknown */
  function loseReply(
    method: 'set' | 'delete' | 'batch' | 'touch' | 'incr',
    meanwhile?: () => Promise<unknown>,
    target = bucket,
  ): void {
    const original = Reflect.get(target, method) as (...args: unknown[]) => Promise<unknown>;
    Reflect.set(target, method, async (...args: unknown[]) => {
      Reflect.set(target, method, original);
      await (isApplied ? original(...args) : nextTurn());
      await meanwhile?.();
      throw UNKNOWN;
    });
  }

  test('a save and a delete succeed', async () => {
    loseReply('set');
    await keyv.set('a', '1');
    expect(await keyv.get('a')).toBe('1');
    loseReply('delete');
    await keyv.delete('a');
    expect(await keyv.get('a')).toBeUndefined();
  });

  test.each([
    ['save', () => keyv.set('a', 'later'), 'later'],
    ['delete', () => keyv.delete('a'), undefined],
    ['clear', () => keyv.clear(), undefined],
  ])('a save does not undo a later %s', async (_name, meanwhile, expected) => {
    keyv.namespace = 'pages';
    loseReply('set', meanwhile);
    await keyv.set('a', 'earlier');
    expect(await keyv.get('a')).toBe(expected);
  });

  test('a logout is final after a login, a save or a renewal', async () => {
    loseReply('batch', () => sessions.destroy('new'));
    await sessions.set('new', createSession());
    expect(await sessions.get('new')).toBeNull();
    for (const method of ['set', 'touch'] as const) {
      const session = createSession();
      await sessions.set('old', session);
      loseReply(method === 'set' ? 'batch' : 'touch', () => new RumeurStore(peer).destroy('old'));
      await sessions[method]('old', session);
      expect(await sessions.get('old')).toBeNull();
    }
  });

  test('a logout is repeated after a concurrent save', async () => {
    const session = createSession();
    await sessions.set('id', session);
    loseReply('batch', () => sessions.set('id', session));
    await sessions.destroy('id');
    expect(await sessions.get('id')).toBeNull();
  });

  test('the login of a guest succeeds in Fastify', async () => {
    const app = await createApp({ store: new RumeurSessionStore(bucket) });
    const guest = await app('', (request) => request.session.set('cart', 'a book'));
    loseReply('batch');
    const { cookie } = await app(guest.cookie, logIn);
    expect((await app(cookie)).body).toBe('ada');
  });

  test('a count is not repeated', async () => {
    const limits = peer.bucket('limits');
    loseReply('incr', undefined, limits);
    await expect(new RateLimiter(limits, { limit: 5, windowMs: 60_000 }).consume('ada')).rejects.toBe(
      UNKNOWN,
    );
  });
});

test('a save is repeated only once', async () => {
  const bucket = peer.bucket('default');
  const set = jest.spyOn(bucket, 'set').mockRejectedValue(UNKNOWN);
  await expect(new RumeurKeyvStore(bucket).set('a', '1')).rejects.toBe(UNKNOWN);
  expect(set).toHaveBeenCalledTimes(2);
});
