/** Loads and configures the AWS SDK, which finds the credentials, signs the requests and retries them. */
import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import type { S3, S3ClientConfig } from '@aws-sdk/client-s3';
import { getAddressTimeout } from '../../plumbing/host-lookup.ts';
import { createOldVersionError, rejectMissingDriver } from '../../plumbing/optional-packages.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';

const DEFAULT_TIMEOUT_MS = 60_000;
/** AWS redirects a request for this region to the bucket's region, and most other services accept it. */
const DEFAULT_REGION = 'us-east-1';
/** Exceeds every valid response: a range of an object, or a page of 1,000 keys. */
const MAX_RESPONSE_BYTES = 16 * 2 ** 20;

/**
 * Sends no request. The client keeps no idle connection, so the caller need not close it.
 *
 * @param timeoutMs how long one attempt waits for its connection, and then for bytes to move
 * @throws RumeurError `CONFIG_INVALID` for a missing or old driver, or an invalid endpoint
 */
export async function createS3Client(timeoutMs = DEFAULT_TIMEOUT_MS): Promise<S3> {
  const sdk = await import('@aws-sdk/client-s3').catch(rejectMissingDriver('@aws-sdk/client-s3'));
  const defaults = new sdk.S3({}).config;
  // Older versions lack some of the settings below.
  if (!('requestChecksumCalculation' in defaults)) throw createOldVersionError('@aws-sdk/client-s3', '3.729');
  const endpoint = readEndpoint();
  const client = new sdk.S3({
    ...readStaticCredentials(),
    ...(endpoint !== undefined && { endpoint }),
    region: () => findRegion(endpoint, defaults.region),
    followRegionRedirects: true,
    // Services other than AWS rarely have a DNS name for each bucket.
    endpointProvider: (parameters, context) =>
      defaults.endpointProvider(
        { ...parameters, ForcePathStyle: parameters.Endpoint !== undefined },
        context,
      ),
    // Uploads carry Content-MD5 instead, because several services reject the newer checksum headers.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    // Behind a proxy that ignores this header, each part would wait until its timeout.
    expectContinueHeader: false,
    requestHandler: {
      socketTimeout: timeoutMs,
      httpAgent: createAgent(HttpAgent, timeoutMs),
      httpsAgent: createAgent(HttpsAgent, timeoutMs),
    },
  });
  // The SDK's retries and time limit end at the headers. Reading the body within the attempt extends both.
  client.middlewareStack.add(
    (next, { commandName }) =>
      async (request) => {
        const result = await next(request);
        const response = result.response as { statusCode: number; body: Readable };
        const body = await readBody(response.body, timeoutMs);
        // The SDK would take a web page for a bucket without backups.
        const isListing = commandName === 'ListObjectsV2Command' && response.statusCode === HTTP_STATUS.ok;
        // eslint-disable-next-line rumeur/no-error-text -- This is the body of a successful response.
        if (isListing && !body.includes('<ListBucket')) throw createCodedError('InvalidListing');
        response.body = Readable.from([body]);
        return result;
      },
    { step: 'deserialize', priority: 'low' },
  );
  return client;
}

/**
 * Limits the wait for a connection. The SDK's `connectionTimeout` does not clear its timer if the connection fails
 * or is cancelled after a second, so it would keep the process from exiting.
 */
function createAgent(Agent: typeof HttpAgent, timeoutMs: number): HttpAgent {
  const agent = new Agent({ keepAlive: false, ...getAddressTimeout() });
  const connect = agent.createConnection.bind(agent);
  agent.createConnection = (options) => {
    const socket = connect(options) as Socket;
    return socket.setTimeout(timeoutMs, () => {
      if (socket.connecting) socket.destroy(createCodedError('ETIMEDOUT'));
    });
  };
  return agent;
}

/** Returns the first variable that is set. It trims the newline that ends many secret files. */
const readVariable = (...names: string[]): string | undefined =>
  names.map((name) => process.env[name]?.trim()).find(Boolean);

/** The SDK reads these variables too, but does not trim them. */
function readStaticCredentials(): Pick<S3ClientConfig, 'credentials'> {
  // In the SDK's chain, a named profile takes precedence.
  if (readVariable('AWS_PROFILE') !== undefined) return {};
  const accessKeyId = readVariable('AWS_ACCESS_KEY_ID');
  const secretAccessKey = readVariable('AWS_SECRET_ACCESS_KEY');
  if (accessKeyId === undefined || secretAccessKey === undefined) return {};
  const sessionToken = readVariable('AWS_SESSION_TOKEN') ?? '';
  return { credentials: { accessKeyId, secretAccessKey, sessionToken } };
}

function readEndpoint(): string | undefined {
  const url = readVariable('AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL');
  if (url === undefined) return undefined;
  // The URL must have no credentials, query or fragment.
  const isPlainHttpUrl = /^https?:\/\/[^@?#]+$/.test(url);
  if (isPlainHttpUrl && URL.canParse(url)) return url;
  const message = 'AWS_ENDPOINT_URL must be an HTTP or HTTPS URL without a password';
  throw new RumeurError('CONFIG_INVALID', message, { hint: 'use a URL such as https://s3.example.com:9000' });
}

/** @param lookUp reads the profile, and then queries the metadata service of EC2 */
async function findRegion(endpoint: string | undefined, lookUp: () => Promise<string>): Promise<string> {
  const region = readVariable('AWS_REGION', 'AWS_DEFAULT_REGION');
  if (region !== undefined) return region;
  // The AWS region of this machine does not apply to another service.
  if (endpoint !== undefined && readVariable('AWS_PROFILE') === undefined) return DEFAULT_REGION;
  return lookUp().catch(() => DEFAULT_REGION);
}

async function readBody(body: Readable, timeoutMs: number): Promise<Buffer> {
  const timer = setTimeout(() => body.destroy(createCodedError('ETIMEDOUT')), timeoutMs);
  const chunks: Buffer[] = [];
  let size = 0;
  try {
    for await (const chunk of body as AsyncIterable<Buffer>) {
      timer.refresh();
      size += chunk.length;
      if (size > MAX_RESPONSE_BYTES) throw createCodedError('ResponseTooLarge');
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  } finally {
    clearTimeout(timer);
  }
}

const createCodedError = (code: string): Error => Object.assign(new Error(code), { code });
