// A process of an application that calls `openShared`. Its arguments are the URL of a library and a JSON config.
// It runs each call that its parent sends, and sends back the outcome.
const [library, config] = process.argv.slice(2);
const { openShared } = await import(library);
const db = await openShared(JSON.parse(config), { timeoutMs: 30_000, onWarning: () => undefined });
const view = db.view({ prefix: 'viewed:' });

const CALLS = {
  set: (key, value) => db.set(key, value),
  // The session stores pass these options.
  saveAndRenew: async (key) => {
    await db.batch([{ key, value: 1 }], { consistency: 'stale' });
    return (await db.touch(key, { ttlMs: 60_000, acks: 1 })).found;
  },
  get: (key) => db.get(key),
  incr: (key) => db.incr(key, 1, { bucket: 'locks' }).then(({ value }) => value),
  decrement: (options) =>
    db.incr('bounded', -1, options).then(
      ({ value }) => value,
      ({ code }) => code,
    ),
  readView: (key) => view.get(key),
  close: () => db.close(),
};

process.on('message', async ([name, ...args]) => {
  try {
    process.send({ result: await CALLS[name](...args) });
  } catch (error) {
    process.send({ error: `${error.code}: ${error.message}` });
  }
});
process.send({});
