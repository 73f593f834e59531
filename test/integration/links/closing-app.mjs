// Opens a client or a Peer with streams, locks and pending calls, and closes it. See prompt-exit.suite.ts.
import { once } from 'node:events';
import { connect } from 'rumeur/client';
import { trustFingerprint } from 'rumeur/tls';

const FOR_EVER_MS = 600_000;
const { url, endpoints, config, token, fingerprint, ca } = JSON.parse(process.argv[2]);

process.on('warning', ({ name }) => {
  if (name === 'MaxListenersExceededWarning') process.exitCode = 1;
});

function buildTlsOptions() {
  if (fingerprint) return trustFingerprint(fingerprint);
  return ca ? { ca } : undefined;
}

async function open() {
  if (config) {
    const { Peer } = await import('rumeur');
    return Peer.open(config);
  }
  const tls = buildTlsOptions();
  const options = { token, tls, timeoutMs: FOR_EVER_MS };
  return connect(url ?? { endpoints, discover: false }, options);
}

/** Reports a step to the test, and waits for its permission to continue. */
async function report(step) {
  process.send(step);
  await once(process, 'message');
}

const db = await open();
const lock = `lock-${process.pid}`;
const holdUntilLost = ({ signal }) => once(signal, 'abort');
const runInBackground = (...calls) => void Promise.allSettled(calls);
runInBackground(db.watch().toArray(), db.changes().toArray(), db.subscribe('news').toArray());
await db.set('presence', 1, { ephemeral: true });
await new Promise((granted) => {
  const hold = (held) => {
    granted();
    return holdUntilLost(held);
  };
  runInBackground(db.locks.request(lock, { ttlMs: 60_000 }, hold));
});
runInBackground(db.locks.request(lock, holdUntilLost));
await report({ port: db.port });

runInBackground(db.set('k', 1, { acks: 'all', timeoutMs: 60_000 }), db.checkSync(), db.clusterStatus());
await report('calling');

await db.close();
process.send('closed', () => process.disconnect());
