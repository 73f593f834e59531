// A module, a throttler storage and a gateway adapter for NestJS. The cache uses `rumeur/keyv`. See README.md.
import { createHash } from 'node:crypto';
// @ts-expect-error Rumeur does not install NestJS. Delete this comment in your copy.
import { IoAdapter } from '@nestjs/platform-socket.io';
import { createAdapter } from 'rumeur/socket.io';

/** @typedef {import('rumeur').Database} Database */

/** The injection token of the database. */
export const RUMEUR = Symbol('Rumeur');

export class RumeurModule {
  /**
   * Provides the database, and closes it after the HTTP server and the gateways have closed.
   * @param {Database | Promise<Database>} db
   */
  static forRoot(db) {
    const closer = { onApplicationShutdown: async () => (await db).close() };
    const providers = [
      { provide: RUMEUR, useFactory: () => db },
      { provide: 'RumeurCloser', useValue: closer },
    ];
    return { module: RumeurModule, global: true, providers, exports: [RUMEUR] };
  }
}

/** Sends the broadcasts of all gateways to every process. It requires `RumeurModule`. */
export class RumeurIoAdapter extends IoAdapter {
  #adapter;

  /**
   * @param {{ get(token: symbol): Database }} app the NestJS application
   * @param {import('rumeur/socket.io').AdapterOptions} [options]
   */
  constructor(app, options) {
    super(app);
    this.#adapter = createAdapter(app.get(RUMEUR), options);
  }

  /**
   * @param {number} port
   * @param {import('socket.io').ServerOptions} [options]
   */
  createIOServer(port, options) {
    return super.createIOServer(port, options).adapter(this.#adapter);
  }
}

/** Keeps one counter for each key. The counter expires at the end of its window, or of its block. */
export class RumeurThrottlerStorage {
  #db;
  #bucketName;

  /**
   * @param {Database | Promise<Database>} db
   * @param {{ bucket?: string }} options `bucket` must have the policy `leader`
   */
  constructor(db, { bucket = 'throttler' } = {}) {
    this.#db = db;
    this.#bucketName = bucket;
  }

  /**
   * @param {string} key of any length, because an application can replace `generateKey`
   * @param {number} windowMs
   * @param {number} limit
   * @param {number} blockMs 0 to block until the end of the window
   * @param {string} throttlerName
   */
  async increment(key, windowMs, limit, blockMs, throttlerName) {
    const bucket = (await this.#db).bucket(this.#bucketName);
    const storedKey = `throttler:${throttlerName}:${createHash('sha256').update(key).digest('base64url')}`;
    // A count is never repeated, because the request could then count twice.
    const { value: totalHits, expiresAt = 0 } = await bucket.incr(storedKey, 1, {
      ttlMs: Math.ceil(windowMs),
    });

    // Only the first refused request starts the block, so later requests do not extend it.
    const startsBlock = blockMs > 0 && totalHits === Math.floor(limit) + 1;
    if (startsBlock) await repeatOnce(() => bucket.touch(storedKey, { ttlMs: Math.ceil(blockMs) }));

    const remainingMs = startsBlock ? blockMs : Math.max(0, expiresAt - Date.now());
    const timeToExpire = Math.ceil(remainingMs / 1000);
    const isBlocked = totalHits > limit;
    return { totalHits, timeToExpire, isBlocked, timeToBlockExpire: isBlocked ? timeToExpire : 0 };
  }
}

/**
 * Runs a write again if its outcome is unknown, as when the process that ran the peer has ended.
 * @param {() => Promise<unknown>} write
 */
function repeatOnce(write) {
  return write().catch((error) => {
    if (error.code !== 'OUTCOME_UNKNOWN') throw error;
    return write();
  });
}
