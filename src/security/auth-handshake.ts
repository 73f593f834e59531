import { createHmac } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { RumeurError } from '../model/base/errors.js';
import { type Card, MAX_HANDSHAKE_BYTES, type Met, type Side, type Talk } from '../protocol/handshake.js';
import { DIAL_FAILED } from '../net/disconnect-reasons.js';
import type { Keyring } from './keyring.js';

const NEWLINE = 0x0a;

/**
 * Holds the handshake of members over TLS that has just begun, and leaves the socket as if nothing had been read.
 * @throws RumeurError the handshake's; the socket is the caller's to end
 */
export async function converse(
  keyring: Keyring,
  socket: TLSSocket,
  card: Card,
  part: (side: Side) => Talk,
): Promise<Met> {
  const { register } = keyring;
  const talk = part(sideOf(keyring, socket, card));
  const lines = new Lines(socket);
  for (let heard = ''; ;) {
    const before = register.declarations;
    const { done, value } = talk.next(heard);
    // Who is told that it is a member must be one after a crash. A second try adds no record, and the first may not be saved.
    if (register.declarations > before) await keyring.save();
    if (done) return noted(keyring, value, socket);
    if (value === undefined) heard = await lines.next();
    else socket.write(`${value}\n`);
  }
}

function noted({ around }: Keyring, met: Met, { remoteAddress: from }: TLSSocket): Met {
  const { key: fingerprint, by, card } = met;
  const fields = { fingerprint, by, from };
  if (by !== 'record')
    around.onNote({
      level: 'info',
      event: 'member-added',
      message: `admitted ${card.name} by ${by}`,
      fields,
    });
  return met;
}

function sideOf({ register, credentials, config, around }: Keyring, socket: TLSSocket, card: Card): Side {
  return {
    register,
    card,
    binding: socket
      .exportKeyingMaterial(32, 'EXPORTER-Channel-Binding', Buffer.alloc(0))
      .toString('base64url'),
    clock: Math.floor(around.clock()),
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

/** Reads lines, and not a byte beyond the last that was asked for. */
class Lines {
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
      await unlessEnded(this.#socket, 'readable');
    }
  }
}

/** Waits for an event. @throws RumeurError `PEER_UNREACHABLE` when the connection ends before */
export function unlessEnded(
  socket: TLSSocket,
  event: 'readable' | 'secure' | 'secureConnect',
): Promise<void> {
  return new Promise((resolve, reject) => {
    const ended = (): void => reject(new RumeurError('PEER_UNREACHABLE', DIAL_FAILED.hungUp));
    if (!socket.readable) return ended();
    socket.once('close', ended).once('end', ended);
    socket.once(event, () => {
      socket.off('close', ended).off('end', ended);
      resolve();
    });
  });
}
