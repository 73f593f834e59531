import { createHmac } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { RumeurError } from '../model/base/errors.js';
import {
  type PeerProfile,
  MAX_HANDSHAKE_BYTES,
  type HandshakeResult,
  type HandshakeContext,
  type HandshakeSteps,
} from '../protocol/peer-authentication.js';
import { DIAL_FAILURES } from '../net/disconnect-reasons.js';
import type { Keyring } from './keyring.js';

const NEWLINE = 0x0a;

/**
 * Holds the handshake of members over TLS that has just begun, and leaves the socket as if nothing had been read.
 * @throws RumeurError the handshake's; the socket is the caller's to end
 */
export async function runAuthHandshake(
  keyring: Keyring,
  socket: TLSSocket,
  card: PeerProfile,
  start: (side: HandshakeContext) => HandshakeSteps,
): Promise<HandshakeResult> {
  const { register } = keyring;
  const handshake = start(buildSide(keyring, socket, card));
  const lines = new LineReader(socket);
  for (let received = ''; ;) {
    const before = register.declarations;
    const { done, value } = handshake.next(received);
    // Who is told that it is a member must be one after a crash. A second try adds no record, and the first may not be saved.
    if (register.declarations > before) await keyring.save();
    if (done) return logAdmission(keyring, value, socket);
    if (value === undefined) received = await lines.next();
    else socket.write(`${value}\n`);
  }
}

function logAdmission(
  { hooks }: Keyring,
  met: HandshakeResult,
  { remoteAddress: from }: TLSSocket,
): HandshakeResult {
  const { key: fingerprint, by, card } = met;
  const fields = { fingerprint, by, from };
  if (by !== 'record')
    hooks.onLog({
      level: 'info',
      event: 'member-added',
      message: `admitted ${card.name} by ${by}`,
      fields,
    });
  return met;
}

function buildSide(
  { register, credentials, config, hooks }: Keyring,
  socket: TLSSocket,
  card: PeerProfile,
): HandshakeContext {
  return {
    trustStore: register,
    card,
    binding: socket
      .exportKeyingMaterial(32, 'EXPORTER-Channel-Binding', Buffer.alloc(0))
      .toString('base64url'),
    clock: Math.floor(hooks.clock()),
    macs: (text) =>
      credentials.secrets.map((secret) => createHmac('sha256', secret).update(text).digest('base64url')),
    trusts: (key) =>
      config.security.trustedPeers.includes(key) || (config.tls.caFile !== undefined && isCertified(socket)),
  };
}

/** Whether our CA has signed the other side's certificate, and that holds today. `authorized` is set only below a `tls.Server`. */
function isCertified(socket: TLSSocket): boolean {
  const { ssl } = socket as { ssl?: { verifyError(): unknown } | null };
  // Of a session that is resumed nothing was verified now.
  return (
    ssl?.verifyError() === null && !socket.isSessionReused() && socket.getPeerX509Certificate() !== undefined
  );
}

/** Reads lines from a socket, and leaves all bytes after the last requested line unread. */
class LineReader {
  readonly #socket: TLSSocket;
  #left = MAX_HANDSHAKE_BYTES;

  constructor(socket: TLSSocket) {
    this.#socket = socket;
  }

  async next(): Promise<string> {
    const parts: Buffer[] = [];
    for (;;) {
      const chunk = await this.#chunk();
      const end = chunk.indexOf(NEWLINE) + 1;
      this.#left -= end || chunk.length;
      if (this.#left < 0) throw new RumeurError('PROTOCOL_MISMATCH', 'a handshake without end');
      parts.push(chunk.subarray(0, end || undefined));
      if (end === 0) continue;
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

/** Waits for an event. @throws RumeurError `PEER_UNREACHABLE` when the connection ends before */
export function waitForEvent(
  socket: TLSSocket,
  event: 'readable' | 'secure' | 'secureConnect',
): Promise<void> {
  return new Promise((resolve, reject) => {
    const ended = (): void => reject(new RumeurError('PEER_UNREACHABLE', DIAL_FAILURES.hungUp));
    if (!socket.readable) return ended();
    socket.once('close', ended).once('end', ended);
    socket.once(event, () => {
      socket.off('close', ended).off('end', ended);
      resolve();
    });
  });
}
