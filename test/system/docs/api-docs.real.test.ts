import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { Ajv } from 'ajv';
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { OPERATIONS } from '../../../src/services/dispatcher.ts';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { ApiValidator } from '../../tools/api-validator.ts';
import { call, callForValue, connect } from '../../tools/socket-client.ts';
import { requireProgram } from '../../tools/programs.ts';

const require = createRequire(import.meta.url);

const peers = new PeerFixture(SECURE);
let peer: Peer;
let description: ApiValidator;
let page: string;
let policy: string;
beforeAll(async () => {
  const buckets = {
    visits: { policy: 'counter' },
    tags: { policy: 'set' },
    locks: { policy: 'leader' },
    record: { policy: 'record' },
  } as const;
  // Enable security, because some operations are only available on a secure peer.
  peer = await peers.open('a', {
    name: '<i>&',
    storage: 'memory',
    buckets,
    security: { mode: 'permissive' },
  });
  await peer.recoverQuorum({ bucket: 'locks', acceptDataLoss: true });
  await peer.whenReady();
  description = await ApiValidator.fetch(peer.url);
  const response = await fetch(`${peer.url}/docs`);
  policy = response.headers.get('content-security-policy') ?? '';
  page = await response.text();
});
afterAll(() => peers.close());

test('serves a valid AsyncAPI document with a reply for each event', () => {
  const { asyncApi } = description;
  // Disable Ajv's meta-schema, because the AsyncAPI schema includes its own copy.
  const schemas = new Ajv({ strict: false, validateFormats: false, meta: false, validateSchema: false });
  const isValid = schemas.compile(require('@asyncapi/specs/schemas/3.0.0.json') as object);
  expect(isValid(asyncApi)).toBe(true);
  expect(isValid.errors?.[0]).toBeUndefined();
  const { operations } = asyncApi as { operations: Record<string, { reply?: object }> };
  expect(Object.keys(operations).filter((name) => operations[name]?.reply)).toEqual(
    OPERATIONS.map(({ name }) => name),
  );
  expect(listRefs(asyncApi).filter((ref) => !resolves(asyncApi, ref))).toEqual([]);
});

const listRefs = (document: object): string[] =>
  [...JSON.stringify(document).matchAll(/"\$ref":"([^"]+)"/g)].map(([, ref = '']) => ref);

function resolves(document: object, ref: string): boolean {
  let target: unknown = document;
  for (const name of ref.split('/').slice(1)) {
    target = (target as Record<string, unknown> | undefined)?.[name];
  }
  return target !== undefined;
}

const UNRUNNABLE_EXAMPLES = [
  // Needs a lost voter.
  /recover-?[qQ]uorum/,
  // These need the demo cluster, an invitation or a second peer.
  /[/"](fault|join|decommission)\b/,
  // Endless streams.
  /\/changes/,
  /curl .*\/topics\/orders\.\*/,
  // These need the id of a stream.
  /"un(watch|subscribe)"/,
];

describe('the /docs page', () => {
  test('is self-contained, and its CSP allows only its own script', () => {
    expect(page).toContain('<h1>&#60;i&#62;&#38;</h1>');
    expect(page).not.toMatch(/<link|<img|@import|url\(| src=/);
    const scripts = [...page.matchAll(/<script>([^]*?)<\/script>/g)].map(([, script = '']) => script);
    const scriptHashes = scripts.map((script) => `'sha256-${hash('sha256', script, 'base64')}'`);
    const allowedHash = /'sha256[^']*'/.exec(policy)?.[0] ?? 'no script';
    expect(scriptHashes).toEqual([expect.stringContaining(allowedHash)]);
  });

  test('documents each operation with examples that work', async () => {
    requireProgram('curl');
    const examples = [...page.matchAll(/<pre><code>([^]*?)<\/code>/g)].map(([, text = '']) =>
      text
        .replace(/&#(\d+);/g, (_, code) => String.fromCharCode(Number(code)))
        .replaceAll('localhost:3002', '127.0.0.1:1')
        .replace('"node1","node2","node4"', `"${peer.id}"`),
    );
    const token = peers.read({ name: 'a' }, 'adminToken');
    const socket = await connect(peer.url, { auth: { token } });
    const tried = new Set<string>();
    const startBackup = async (): Promise<string> =>
      ((await callForValue(socket, 'startBackup')) as { id: string }).id;
    for (const shown of examples) {
      const readsBackup = /"readBackup"|\/backups\/\S+\/read/.test(shown);
      let example = readsBackup ? shown.replace('V1StGXR8_Z5jdHi6B-myT', await startBackup()) : shown;
      if (shown.includes('5f3a9c01')) example = shown.replace('5f3a9c01', (await peer.invite()).id);
      await peer.set('city', 'Lyon');
      await peer.set('city', { name: 'Lyon' }, { bucket: 'record' });
      if (example.includes('"removePeer"')) await peer.addPeer('127.0.0.1:1');
      if (example.includes('"revokeToken"')) await peer.createToken('backup', { grants: ['read *:*'] });
      if (/Bucket"|\/buckets\//.test(example)) {
        if ('orders' in (await peer.buckets())) await peer.deleteBucket('orders');
        const createsBucket = /createBucket|POST/.test(example);
        if (!createsBucket) await peer.createBucket('orders');
      }
      const event = /emitWithAck\((.*)\)$/.exec(example)?.[1];
      if (UNRUNNABLE_EXAMPLES.some((pattern) => pattern.test(example))) continue;
      if (event === undefined) {
        const { stdout } = await run('sh', [
          '-c',
          `${example} --oauth2-bearer ${token} -s -o /dev/null -w '%{http_code}'`,
        ]);
        expect({ example, stdout }).toEqual({ example, stdout: '200' });
      } else {
        const [name, ...args] = JSON.parse(`[${event}]`) as [string, ...unknown[]];
        const ack = await call(socket, name, ...args);
        expect({ example, ack }).toEqual({ example, ack: expect.objectContaining({ ok: true }) });
        tried.add(name);
      }
    }
    socket.disconnect();
    const skippedEvents = ['recoverQuorum', 'fault', 'join', 'decommission', 'unwatch', 'unsubscribe'];
    expect(tried.size).toBe(OPERATIONS.length - skippedEvents.length);
  });
});

const run = promisify(execFile);
