/** Faults that a real S3 server does not produce on demand. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { createS3Client } from '../../../../src/backup/targets/s3-client.ts';
import { PART_BYTES, S3Target } from '../../../../src/backup/targets/s3-target.ts';
import { streamBytes } from '../../../tools/backup.ts';
import { setAwsVariables } from './aws-variables.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

// Removes the delays between attempts.
jest.spyOn(Math, 'random').mockReturnValue(0);
const UPLOAD_STARTED =
  '<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>';
const formatError = (code: string): string =>
  `<Error><Code>${code}</Code><Message>the-token</Message></Error>`;
const streamZeros = (size: number): Readable => Readable.from([Buffer.alloc(size)]);
const completesUpload = ({ method, url = '' }: IncomingMessage): boolean =>
  method === 'POST' && url.includes('uploadId');
let stop: () => void;
afterEach(() => stop());

async function serve(handle: RequestListener, timeoutMs = 20_000, token = 'the-token\n'): Promise<S3Target> {
  const server = createServer(handle).listen(0, '127.0.0.1');
  stop = () => server.close().closeAllConnections();
  await once(server, 'listening');
  const variables = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    AWS_ACCESS_KEY_ID: 'key',
    AWS_SECRET_ACCESS_KEY: 'secret',
    AWS_SESSION_TOKEN: token,
  };
  setAwsVariables(variables);
  return S3Target.open('s3://bucket/prefix', { timeoutMs });
}

test.each([
  ['before the headers', () => undefined],
  ['in the body', (_, response) => void response.write('a')],
] satisfies [string, RequestListener][])('a server that stalls %s causes an error', async (_, handle) => {
  const target = await serve(handle, 50);
  await expect(text(target.read('a'))).rejects.toThrow('ETIMEDOUT');
});

test('a download that keeps moving may take longer than the timeout', async () => {
  const timeoutMs = 3000;
  async function* trickle(): AsyncIterable<string> {
    for (let i = 0; i < 12; i++) yield await sleep(timeoutMs / 10, 'a');
  }
  const target = await serve((_, response) => Readable.from(trickle()).pipe(response), timeoutMs);
  expect(await text(target.read('a'))).toHaveLength(12);
});

test('an upload that keeps moving may take longer than the timeout', async () => {
  const timeoutMs = 3000;
  // The buffers of the system hide the progress of a smaller body.
  const body = Buffer.alloc(64 * 2 ** 20);
  async function readSlowly(request: IncomingMessage): Promise<void> {
    for await (const { length } of request as AsyncIterable<Buffer>) {
      await sleep((1.5 * timeoutMs * length) / body.length);
    }
  }
  await serve((request, response) => {
    void Promise.allSettled([readSlowly(request)]).then(() => response.end());
  });
  const client = await createS3Client(timeoutMs);
  const { $metadata } = await client.putObject({ Bucket: 'bucket', Key: 'a', Body: body });
  expect($metadata.attempts).toBe(1);
});

test('retries after a reset and a server error, with a signed session token and a path-style URL', async () => {
  let attempts = 0;
  const target = await serve(({ url, headers, socket }, response) => {
    attempts++;
    if (attempts === 1) socket.destroy();
    else if (attempts === 2) response.writeHead(503).end();
    else response.end([url, headers['x-amz-security-token'], headers.authorization].join(' '));
  });
  // The server echoes the path, the token, and the authorization, which lists the signed headers.
  expect(await text(target.read('a'))).toMatch(
    /^\/bucket\/prefix\/a\S* the-token .*;x-amz-security-token[;,]/,
  );
});

test('an error in the body of a 200 response fails the upload and aborts it', async () => {
  const methods: unknown[] = [];
  const target = await serve((request, response) => {
    methods.push(request.method);
    const isCompletion = completesUpload(request);
    const body = isCompletion ? '<Error><Code>InternalError</Code></Error>' : UPLOAD_STARTED;
    request.resume().on('end', () => response.end(body));
  });
  await expect(target.write('a', streamZeros(PART_BYTES))).rejects.toThrow('InternalError');
  expect(methods.at(-1)).toBe('DELETE');
});

test('a web page is not an empty listing', async () => {
  const target = await serve((_, response) => response.end('<html></html>'));
  await expect(target.list()).rejects.toMatchObject({ code: 'TARGET_FAILED' });
});

test('an invalid token does not appear in the error', async () => {
  const target = await serve((_, response) => response.end(), 20_000, 's3cr3t\ns3cr3t');
  const error: unknown = await target.list().catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: 'TARGET_FAILED' });
  expect(inspect(error)).not.toContain('s3cr3t');
});

test('a web page does not confirm an upload', async () => {
  const target = await serve((_, response) => response.end('<html></html>'));
  await expect(target.write('a', streamBytes('data'))).rejects.toThrow('did not confirm');
});

test('retries a download that breaks in its body', async () => {
  let attempts = 0;
  const target = await serve(({ socket }, response) => {
    attempts++;
    if (attempts === 1) response.write('da', () => socket.destroy());
    else response.end('data');
  });
  expect(await text(target.read('a'))).toBe('data');
});

test('every object and every part has the checksum that Object Lock requires', async () => {
  const matches: boolean[] = [];
  const target = await serve((request, response) => {
    void buffer(request).then((body) => {
      const checksum = createHash('md5').update(body).digest('base64');
      if (request.method === 'PUT') matches.push(request.headers['content-md5'] === checksum);
      response.setHeader('etag', '"1"').end(UPLOAD_STARTED);
    });
  });
  await target.write('small', streamZeros(1));
  await target.write('large', streamZeros(PART_BYTES + 1));
  // The small object, and the two parts of the large one.
  expect(matches).toEqual([true, true, true]);
});

test('a part that times out aborts the upload', async () => {
  const methods: unknown[] = [];
  const target = await serve(({ method }, response) => {
    methods.push(method);
    if (method !== 'PUT') response.end(UPLOAD_STARTED);
  }, 1000);
  await expect(target.write('a', streamZeros(PART_BYTES))).rejects.toThrow('ETIMEDOUT');
  expect(methods).toContain('DELETE');
});

test('a cancellation ends a stalled part and aborts the upload', async () => {
  const methods: unknown[] = [];
  const controller = new AbortController();
  await serve(({ method }, response) => {
    methods.push(method);
    if (method === 'PUT') controller.abort(new Error('the peer closes'));
    else response.end(UPLOAD_STARTED);
  });
  const target = await S3Target.open('s3://bucket', { signal: controller.signal });
  await expect(target.write('a', streamZeros(PART_BYTES))).rejects.toThrow('the peer closes');
  expect(methods).toEqual(['POST', 'PUT', 'DELETE']);
});

test('an upload succeeds if only the reply to its completion is lost', async () => {
  let completions = 0;
  const target = await serve((request, response) => {
    const isCompletion = completesUpload(request);
    request.resume().on('end', () => {
      if (!isCompletion) {
        response.end(request.method === 'GET' ? Buffer.alloc(PART_BYTES) : UPLOAD_STARTED);
        return;
      }
      completions++;
      // The first reply is lost, and the retry finds that the upload has already ended.
      if (completions === 1) request.socket.destroy();
      else response.writeHead(404).end(formatError('NoSuchUpload'));
    });
  });
  await target.write('a', streamZeros(PART_BYTES));
  expect(completions).toBe(2);
});

test.each([
  ["bucket's settings", 400, formatError('InvalidRequest')],
  ['clock', 403, formatError('RequestTimeTooSkewed')],
  ['renew', 400, formatError('ExpiredToken')],
  ['archived', 403, formatError('InvalidObjectState')],
  ['AWS_REGION', 301, formatError('PermanentRedirect')],
  ['quota', 403, formatError('QuotaExceeded')],
  ['proxy', 413, '<html><hr></html>'],
  ['overloaded', 503, ''],
])('the hint says "%s" after status %d', async (hint, status, body) => {
  const target = await serve((_, response) => response.writeHead(status).end(body));
  const error: unknown = await text(target.read('a')).catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ hint: expect.stringContaining(hint) });
  expect(inspect(error)).not.toContain('the-token');
});

test.each([
  ['frees the version of a removed object', 204, ['v1']],
  ['hides a removed object whose version is protected', 403, ['v1', null]],
])('a bucket with versioning %s', async (_, versionStatus, expected) => {
  const deleted: (string | null)[] = [];
  const target = await serve(({ method, url = '' }, response) => {
    const version = new URL(url, 'http://s3').searchParams.get('versionId');
    if (method === 'DELETE') deleted.push(version);
    if (method === 'HEAD') response.writeHead(200, { 'x-amz-version-id': 'v1' }).end();
    else response.writeHead(version === null ? 204 : versionStatus).end();
  });
  await target.remove('a');
  expect(deleted).toEqual(expected);
});
