// An mqemitter that reaches all processes, for example for the MQTT broker Aedes. See README.md.
import { randomUUID } from 'node:crypto';
import { deserialize, serialize } from 'node:v8';
import createLocalEmitter from 'mqemitter';

/** The end marker can be lost in a failover, so `close` waits at most this long for it. */
const CLOSE_TIMEOUT_MS = 1000;

/**
 * Every message travels on one Rumeur topic, and the local emitter of each process matches the MQTT wildcards.
 * @param {import('rumeur').Database} db stays open when the emitter closes
 * @param {Parameters<typeof createLocalEmitter>[0] & { channel?: string, onError?: (error: unknown) => void }} options
 */
export function createEmitter(db, { channel = 'mqemitter', onError = console.error, ...options } = {}) {
  const emitter = createLocalEmitter(options);
  const local = {
    on: emitter.on.bind(emitter),
    emit: emitter.emit.bind(emitter),
    close: emitter.close.bind(emitter),
  };
  /** @type {import('rumeur').Subscription<Buffer | string>} */
  const messages = db.subscribe(channel);
  /** `close` publishes this marker, which arrives after the emitter's earlier messages. */
  const endMarker = randomUUID();
  let isClosed = false;

  async function deliverAll() {
    for await (const { message } of messages) {
      if (message === endMarker) return;
      if (typeof message === 'string') continue;
      try {
        local.emit(deserialize(message));
      } catch (error) {
        onError(error);
      }
    }
  }
  const delivered = deliverAll().catch(onError);

  emitter.on = (topic, listener, done) => {
    local.on(topic, listener);
    // `deliverAll` reports a subscription that cannot start.
    messages.ready.then(done, () => undefined);
    return emitter;
  };
  emitter.emit = (message, done) => {
    if (isClosed) done?.(new Error('mqemitter is closed'));
    // Unlike JSON, this encoding keeps a Buffer inside an object.
    else db.publish(channel, serialize(message)).then(() => done?.(), done ?? onError);
  };
  emitter.close = (done) => {
    isClosed = true;
    db.publish(channel, endMarker).catch(() => messages.return());
    setTimeout(() => messages.return(), CLOSE_TIMEOUT_MS).unref();
    delivered.then(() => local.close(done));
  };
  return emitter;
}
