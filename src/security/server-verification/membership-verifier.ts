import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import type { TLSSocket } from 'node:tls';
import { RumeurError } from '../../model/base/errors.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import { MEMBERSHIP_PATH } from '../../net/url-paths.ts';
import {
  type Eviction,
  getEvictionPin,
  isChainEvicted,
  passesEvictions,
  verifyMembershipProof,
} from '../../protocol/membership-proof.ts';
import { getChannelBinding } from '../inbound-tls.ts';
import { KeyPair } from '../key-pair.ts';
import { connectVerified, type ServerVerifier, verificationError } from './pinning-agent.ts';

/** A proof of this size has room for an admission and an eviction of each of `MAX_PERMANENT_PEERS` keys. */
const MAX_PROOF_BYTES = 2 ** 22;
/** The maximum number of fingerprints and digests in the evictions that a client remembers. */
const MAX_REMEMBERED_DIGESTS = 100_000;
/** How often a client requests a new proof from each address that it is connected to. */
const RECHECK_INTERVAL_MS = 30_000;

/**
 * Accepts any member of the anchor's cluster, whatever its certificate and address. It remembers the
 * evictions that verified members report, and closes its connections to evicted peers.
 */
export class MembershipVerifier implements ServerVerifier {
  readonly ca = [];
  readonly #anchor: string;
  readonly #pins: readonly string[];
  readonly #recheckMs: number;
  readonly #keyPair = new KeyPair();
  /** The chain of admissions of each open connection. */
  readonly #chains = new Map<TLSSocket, readonly string[]>();
  /** The evictions that verified members have reported, by pin. */
  #evictions: ReadonlyMap<string, Eviction> = new Map();

  /** @param pins the evictions that the cluster fingerprint lists */
  constructor(anchor: string, pins: readonly string[], { recheckMs = RECHECK_INTERVAL_MS } = {}) {
    this.#anchor = anchor;
    this.#pins = pins;
    this.#recheckMs = recheckMs;
  }

  async verify(socket: TLSSocket, url: string): Promise<void> {
    if (socket.destroyed) throw closedError(url);
    // Before TLS 1.3, an attacker can give two connections the same channel binding (RFC 9266, section 4.2).
    if (socket.getProtocol() !== 'TLSv1.3') throw notMemberError(url);
    const context = {
      anchor: this.#anchor,
      binding: getChannelBinding(socket),
      verifier: this.#keyPair,
    };
    const proofText = await fetchProof(socket, url, this.#anchor);
    const proof = verifyMembershipProof(proofText, context);
    if (!proof) throw notMemberError(url);
    const evictionsByPin = new Map(this.#evictions);
    for (const eviction of proof.evictions) evictionsByPin.set(getEvictionPin(eviction), eviction);
    if (!passesEvictions(proof.chain, evictionsByPin, this.#pins)) {
      throw verificationError(
        url,
        'was evicted from the cluster, or has not yet received an eviction',
        'use another peer, and run getPeers there to check whether this peer is still a member',
      );
    }
    if (evictionsByPin.size > this.#evictions.size) this.#remember(evictionsByPin);
    this.#track(socket, url, proof.chain);
  }

  #remember(evictionsByPin: ReadonlyMap<string, Eviction>): void {
    const evictions = [...evictionsByPin.values()];
    const keptKeys = evictions.reduce((sum, { kept }) => sum + kept.length, 0);
    const digestCount = evictions.length + keptKeys;
    if (digestCount <= MAX_REMEMBERED_DIGESTS) this.#evictions = evictionsByPin;
    for (const [socket, chain] of this.#chains) {
      if (isChainEvicted(chain, evictions)) socket.destroy();
    }
  }

  #track(socket: TLSSocket, url: string, chain: readonly string[]): void {
    if (socket.destroyed) throw closedError(url);
    // A recheck opens a second connection, to learn of new evictions. If it fails, `socket` stays open,
    // because a load balancer may have sent the recheck to another peer.
    const recheck = (): unknown =>
      connectVerified(url, this).then(
        (recheckSocket) => recheckSocket.destroy(),
        () => undefined,
      );
    const timer = setInterval(recheck, this.#recheckMs).unref();
    this.#chains.set(socket, chain);
    socket.once('close', () => {
      clearInterval(timer);
      this.#chains.delete(socket);
    });
  }
}

/** Requests the proof on `socket`, and leaves the connection open for the client's own request. */
async function fetchProof(socket: TLSSocket, url: string, anchor: string): Promise<string> {
  const request = get({
    createConnection: () => socket,
    path: MEMBERSHIP_PATH + anchor,
    headers: { host: new URL(url).host, connection: 'keep-alive' },
  });
  // An error after the headers also fails the response stream, so the loop below throws it.
  request.on('error', () => undefined);
  // Node.js emits only `close` if the server responds with an upgrade.
  const closed = new AbortController();
  request.once('close', () => closed.abort());
  const [response] = (await once(request, 'response', { signal: closed.signal })) as [IncomingMessage];
  if (response.statusCode === HTTP_STATUS.serviceUnavailable) {
    throw new RumeurError('PEER_UNREACHABLE', `cannot reach ${url}: the server is not ready (HTTP 503)`);
  }
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += String(chunk);
    if (text.length > MAX_PROOF_BYTES) throw notMemberError(url);
  }
  return text;
}

const closedError = (url: string): RumeurError =>
  new RumeurError('PEER_UNREACHABLE', `cannot reach ${url}: connection reset`);

const notMemberError = (url: string): RumeurError =>
  verificationError(
    url,
    'did not prove that it is a member of the cluster that the fingerprint identifies',
    'check the address, and compare the fingerprint with "fingerprint --cluster". A new peer can prove its membership after its first sync. If a proxy terminates TLS, verify its certificate with a CA instead (--ca-file or tls.ca)',
  );
