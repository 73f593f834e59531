import { once } from 'node:events';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import { createDialFailure, type DialFailure } from '../../model/links/dial-failures.ts';
import { describeDialFailure } from '../../net/disconnect-reasons.ts';
import type { SecureChannelProvider } from '../../net/secure-channel-provider.ts';
import { PEERS_PATH } from '../../net/url-paths.ts';
import { MAX_SUMMARY_BYTES } from '../../protocol/limits.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import { createDialOptions } from '../../plumbing/host-lookup.ts';

/** The unvalidated response body, or the reason why there is none. */
type FetchResult = { readonly text: string } | DialFailure;

/** Fetches a peer's summary over a new HTTP connection. It works without a link to that peer. */
export async function fetchSummary(
  url: string,
  timeoutMs: number,
  secureChannels?: SecureChannelProvider,
): Promise<FetchResult> {
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    const secureSocket = await secureChannels?.dial(url, signal);
    // Try the path under `PEERS_PATH` first. If the peer shares an HTTP server with an application, all other
    // paths belong to that application.
    if (!secureSocket) {
      const body = await readBody(`${url}${PEERS_PATH}node-summary`, signal);
      if (body !== undefined) return { text: body };
    }
    const text = await readBody(`${url}/node-summary`, signal, secureSocket);
    return text === undefined ? createDialFailure('notAPeer') : { text };
  } catch (error) {
    return signal.aborted ? createDialFailure('timeout') : describeDialFailure(error);
  }
}

async function readBody(
  url: string,
  signal: AbortSignal,
  secureSocket?: Socket,
): Promise<string | undefined> {
  const transport = url.startsWith('https') ? https : http;
  const connection = secureSocket ? { createConnection: () => secureSocket } : { agent: false };
  const request = transport.get(url, { signal, ...createDialOptions(signal), ...connection });
  // Prevent an unhandled 'error' event. An error that occurs after the response headers is still thrown when
  // the body is read.
  request.on('error', () => undefined);
  try {
    const [response] = (await once(request, 'response', { signal })) as [IncomingMessage];
    if (response.statusCode !== HTTP_STATUS.ok) return undefined;
    let text = '';
    for await (const chunk of response.setEncoding('utf8')) {
      text += chunk as string;
      if (text.length > MAX_SUMMARY_BYTES) return undefined;
    }
    return text;
  } finally {
    request.destroy();
  }
}
