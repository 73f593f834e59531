// One process of an application that uses both drivers. Its argument is the config, and it answers commands.
import { Peer } from 'rumeur';
import { createEmitter } from '../../../../examples/drivers/mqemitter.mjs';
import { RateLimiterRumeur } from '../../../../examples/drivers/rate-limiter-flexible.mjs';

const peer = await Peer.open(JSON.parse(process.argv[2]));
await peer.whenReady();

const emitter = createEmitter(peer);
const received = [];
const listener = (message, done) => {
  received.push(message);
  done();
};
await new Promise((resolve) => emitter.on('sensors/+/temperature', listener, resolve));

const commands = {
  emit: (message) => new Promise((resolve) => emitter.emit(message, resolve)),
  received: () => received,
  countLinks: async () => (await peer.getPeers()).filter(({ state }) => state === 'connected').length,
  limit(bucket, method, ...args) {
    const limiter = new RateLimiterRumeur({ storeClient: peer.bucket(bucket), points: 10, duration: 600 });
    return limiter[method](...args).then(
      (result) => ({ allowed: true, result: result?.toJSON?.() ?? result }),
      (refusal) => ({ allowed: false, result: refusal.toJSON?.() ?? String(refusal) }),
    );
  },
};
process.on('message', async ([name, ...args]) => process.send({ reply: await commands[name](...args) }));
process.send({ reply: 'ready' });
