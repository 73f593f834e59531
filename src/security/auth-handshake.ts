import { createHmac } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { RumeurError } from '../model/base/errors.ts';
import {
  type PeerProfile,
  MAX_HANDSHAKE_BYTES,
  type HandshakeResult,
  type HandshakeContext,
  type HandshakeSteps,
} from '../protocol/peer-authentication.ts';
import { DIAL_FAILURES } from '../model/links/dial-failures.ts';
import type { Keyring } from './keyring.ts';
import { getChannelBinding } from './inbound-tls.ts';

const NEWLINE = 0x0a;

/**
 * Runs the peer authentication handshake on a new TLS connection. Bytes after the handshake remain unread.
 * @throws RumeurError if the handshake fails; the caller must then close the socket
 */
export async function runAuthHandshake(
  keyring: Keyring,
  socket: TLSSocket,
  profile: PeerProfile,
  start: (context: HandshakeContext) => HandshakeSteps,
): Promise<HandshakeResult> {
  const { trustStore } = keyring;
  const handshake = start(buildContext(keyring, socket, profile));
  const lines = new LineReader(socket);
  let received = '';
  for (;;) {
    const before = trustStore.declarations;
    const { done, value } = handshake.next(received);
    // Save a new member's admission before confirming it, so that the admission survives a crash. Save on a
    // retry too: the retry adds no new record, but the record from the first attempt may not be on disk yet.
    if (trustStore.declarations > before) await keyring.save();
    if (done) {
      logAdmission(keyring, value, socket);
      return value;
    }
    // The handshake yields a line to send, or `undefined` to request the next line.
    if (value === undefined) received = await lines.next();
    else socket.write(`${value}\n`);
  }
}

function logAdmission({ hooks }: Keyring, result: HandshakeResult, { remoteAddress: from }: TLSSocket): void {
  const { key: fingerprint, by, profile, isGuest } = result;
  // The peer was already a member.
  if (by === 'record') return;
  const scope = isGuest ? ', for this connection only' : '';
  hooks.onLog({
    level: 'info',
    event: 'member-added',
    message: `admitted ${profile.name} by ${by}${scope}`,
    fields: { fingerprint, by, from },
  });
}

function buildContext(
  { trustStore, credentials, config, hooks }: Keyring,
  socket: TLSSocket,
  profile: PeerProfile,
): HandshakeContext {
  return {
    trustStore,
    profile,
    isTemporary: config.temporary,
    binding: getChannelBinding(socket),
    clock: Math.floor(hooks.clock()),
    macs: (text) =>
      credentials.secrets.map((secret) => createHmac('sha256', secret).update(text).digest('base64url')),
    trusts: (key) => {
      if (config.security.trustedPeers.includes(key)) return true;
      return config.tls.caFile !== undefined && isCertified(socket);
    },
  };
}

/**
 * Whether the other side has a currently valid certificate from the configured CA. `socket.authorized` cannot
 * be used, because only a `tls.Server` sets it.
 */
function isCertified(socket: TLSSocket): boolean {
  const { ssl } = socket as { ssl?: { verifyError(): unknown } | null };
  const isVerified = ssl?.verifyError() === null;
  if (!isVerified) return false;
  // Reject resumed TLS sessions, because they skip certificate verification.
  if (socket.isSessionReused()) return false;
  return socket.getPeerX509Certificate() !== undefined;
}

/** Reads lines from a socket, and leaves all bytes after the last requested line unread. */
class LineReader {
  readonly #socket: TLSSocket;
  #remainingBytes = MAX_HANDSHAKE_BYTES;

  constructor(socket: TLSSocket) {
    this.#socket = socket;
  }

  async next(): Promise<string> {
    const parts: Buffer[] = [];
    for (;;) {
      const chunk = await this.#chunk();
      const newlineAt = chunk.indexOf(NEWLINE);
      const endsLine = newlineAt >= 0;
      const end = endsLine ? newlineAt + 1 : chunk.length;
      this.#remainingBytes -= end;
      if (this.#remainingBytes < 0) {
        throw new RumeurError('PROTOCOL_MISMATCH', 'the handshake exceeds its size limit');
      }
      parts.push(chunk.subarray(0, end));
      if (!endsLine) continue;
      if (end < chunk.length) this.#socket.unshift(chunk.subarray(end));
      return Buffer.concat(parts).toString();
    }
  }

  async #chunk(): Promise<Buffer> {
    for (;;) {
      const chunk = this.#socket.read() as Buffer | null;
      if (chunk) return chunk;
      await waitForEvent(this.#socket, 'readable');
    }
  }
}

/** Waits for a socket event. @throws RumeurError `PEER_UNREACHABLE` if the connection closes first */
export function waitForEvent(
  socket: TLSSocket,
  event: 'readable' | 'secure' | 'secureConnect',
): Promise<void> {
  return new Promise((resolve, reject) => {
    const ended = (): void => reject(new RumeurError('PEER_UNREACHABLE', DIAL_FAILURES.hungUp));
    if (!socket.readable) {
      ended();
      return;
    }
    socket.once('close', ended).once('end', ended);
    socket.once(event, () => {
      socket.off('close', ended).off('end', ended);
      resolve();
    });
  });
}
