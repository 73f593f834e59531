import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { runConnector } from 'rumeur/connectors';

const { NATS_URL, POSTGRES_URL, REDIS_URL } = process.env;
/** The projects share their servers. */
const name = `probe${process.pid}`;

/** Replicates one key until `read` returns it from the target. The first warning of the connector is thrown. */
async function replicate(opening, to, read) {
  const db = await opening;
  await db.set('city', 'Lyon');
  const problems = [];
  const onLog = (level, message) => {
    if (level === 'warn') problems.push(message);
  };
  void runConnector(db, name, { from: { bucket: 'default' }, to }, { onLog });
  let stored;
  while (!JSON.stringify(stored)?.includes('Lyon')) {
    assert.deepEqual(problems, []);
    // A read fails until the sink has prepared the target, and it hangs with pg 7.
    read().then(
      (value) => {
        stored = value;
      },
      () => undefined,
    );
    await sleep(200);
  }
}

export const DRIVER_PROBES = {
  async redis(db) {
    const { createClient } = await import('redis');
    const client = await createClient({ url: REDIS_URL }).connect();
    await replicate(db, { type: 'redis', url: REDIS_URL }, () => client.get(`${name}:default:city`));
  },

  async pg(db) {
    const { default: pg } = await import('pg');
    const pool = new pg.Pool({ connectionString: POSTGRES_URL });
    const read = () => pool.query(`SELECT * FROM ${name}`).then(({ rows }) => rows);
    await replicate(db, { type: 'postgres', url: POSTGRES_URL, table: name }, read);
  },

  async '@nats-io/jetstream'(db) {
    const { connect } = await import('@nats-io/transport-node');
    const { jetstreamManager } = await import('@nats-io/jetstream');
    const { host, username, password } = new URL(NATS_URL);
    const { streams } = await jetstreamManager(
      await connect({ servers: host, user: username, pass: password }),
    );
    await streams.add({ name, subjects: [`${name}.>`] });
    const read = () =>
      streams.getMessage(name, { last_by_subj: `${name}.default.city` }).then((message) => message.string());
    await replicate(db, { type: 'nats', url: NATS_URL, subject: name }, read);
  },

  async '@aws-sdk/client-s3'(opening) {
    const db = await opening;
    // The backup is large enough for an upload in several parts.
    for (let index = 0; index < 20; index++) await db.set(`photo:${index}`, randomBytes(700_000));
    const rumeur = (...args) => promisify(execFile)('node_modules/.bin/rumeur', args);
    const location = `s3://backups/${name}.backup`;
    await rumeur('--url', db.url, 'backup', 'create', location);
    await rumeur('backup', 'verify', location);
  },
};
