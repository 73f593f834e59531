/** Faults that a real S3 server does not produce on demand. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { inspect } from 'node:util';
import { PART_BYTES, S3Target } from '../../../src/backup/targets/s3-target.js';

// Removes the delays between attempts.
jest.spyOn(Math, 'random').mockReturnValue(0);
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
  return new S3Target('s3://bucket/prefix', { variables, timeoutMs });
}

test.each([
  ['before the headers', () => undefined],
  ['in the body', (_, response) => void response.write('a')],
] satisfies [string, RequestListener][])('a server that stalls %s causes an error', async (_, handle) => {
  const target = await serve(handle, 50);
  await expect(text(target.read('a'))).rejects.toThrow('no response in 50 ms');
});

test('retries after a reset and a server error, with a signed session token and a path-style URL', async () => {
  let attempts = 0;
  const target = await serve(({ url, headers, socket }, response) => {
    if (++attempts === 1) socket.destroy();
    else if (attempts === 2) response.writeHead(503).end();
    else response.end([url, headers['x-amz-security-token'], headers.authorization].join(' '));
  });
  expect(await text(target.read('a'))).toMatch(/^\/bucket\/prefix\/a the-token .*;x-amz-security-token,/);
});

test('an error in the body of a 200 response fails the upload and aborts it', async () => {
  const methods: unknown[] = [];
  const target = await serve((request, response) => {
    methods.push(request.method);
    const isCompletion = request.method === 'POST' && request.url?.includes('uploadId') === true;
    const body = isCompletion ? '<Error><Code>InternalError</Code></Error>' : '<UploadId>1</UploadId>';
    request.resume().on('end', () => response.end(body));
  });
  await expect(target.write('a', Readable.from([Buffer.alloc(PART_BYTES)]))).rejects.toThrow('InternalError');
  expect(methods.at(-1)).toBe('DELETE');
});

test('a web page is not an empty listing', async () => {
  const target = await serve((_, response) => response.end('<html></html>'));
  await expect(target.list()).rejects.toMatchObject({ code: 'BACKUP_TARGET_FAILED' });
});

test('an invalid token does not appear in the error', async () => {
  const target = await serve((_, response) => response.end(), 20_000, 's3cr3t\ns3cr3t');
  const error: unknown = await target.list().catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: 'BACKUP_TARGET_FAILED' });
  expect(inspect(error)).not.toContain('s3cr3t');
});
