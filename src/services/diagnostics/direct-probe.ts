import { once } from 'node:events';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { PEERS_PATH } from '../../net/paths.js';
import { DIAL_FAILURES, describeDialFailure } from '../../net/disconnect-reasons.js';
import { MAX_SUMMARY_BYTES } from '../../protocol/limits.js';
import type { Socket } from 'node:net';
import { RumeurError } from '../../model/base/errors.js';
import type { SecureChannelProvider } from '../../net/secure-channel-provider.js';

const WITHIN_MS = 700;

/** What was answered, not checked yet; or why nothing was. */
export type Knocked = { readonly text: string } | { readonly lastError: string };

/** Asks a peer for its report as any client would, or as a member. One whose disk is full has no links, and is the one that people must hear of. */
export async function knock(url: string, secureChannels?: SecureChannelProvider): Promise<Knocked> {
  const signal = AbortSignal.timeout(WITHIN_MS);
  try {
    const sealed = await secureChannels?.dial(url, signal);
    // First where it is at a server that is shared: the other paths there are not ours.
    const text = sealed
      ? await read(`${url}/node-summary`, signal, sealed)
      : ((await read(`${url}${PEERS_PATH}node-summary`, signal)) ??
        (await read(`${url}/node-summary`, signal)));
    return text === undefined ? { lastError: DIAL_FAILURES.notAPeer } : { text };
  } catch (error) {
    if (error instanceof RumeurError) return { lastError: error.message };
    return { lastError: signal.aborted ? DIAL_FAILURES.timeout : describeDialFailure(error) };
  }
}

async function read(url: string, signal: AbortSignal, sealed?: Socket): Promise<string | undefined> {
  const request = (url.startsWith('https') ? https : http).get(
    url,
    sealed ? { signal, createConnection: () => sealed } : { signal, agent: false },
  );
  // Whatever goes wrong after the head has come, the body tells too.
  request.on('error', () => undefined);
  try {
    const [response] = (await once(request, 'response', { signal })) as [IncomingMessage];
    if (response.statusCode !== 200) return undefined;
    let text = '';
    for await (const part of response.setEncoding('utf8'))
      if ((text += part as string).length > MAX_SUMMARY_BYTES) return undefined;
    return text;
  } finally {
    request.destroy();
  }
}
