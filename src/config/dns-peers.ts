import { parsePeerUrl, MAX_PORT } from '../model/base/addresses.ts';
import { invalidArgument } from '../model/base/errors.ts';

/** An entry of `peers` that names a set of peers in DNS. */
export interface DnsPeers {
  /** The entry in lower case, such as `dns:rumeur.default.svc:3001`. */
  readonly entry: string;
  readonly host: string;
  /** The port of all peers. It is `undefined` for an SRV name, whose records give the ports. */
  readonly port: number | undefined;
}

const HOST_ENTRY = /^dns:(?<host>[\w.-]{1,253}):(?<port>\d{1,5})$/;
const SERVICE_ENTRY = /^dns\+srv:(?<service>[\w.-]{1,253})$/;

/** Whether an address has the scheme `dns:` or `dns+srv:`. */
export function isDnsEntry(address: string): boolean {
  const text = address.trim().toLowerCase();
  // `dns:3001` is a port of a host named `dns`.
  if (/^dns:\d+$/.test(text)) return false;
  return text.startsWith('dns:') || text.startsWith('dns+srv:');
}

/** Returns `undefined` if the address is not a well-formed DNS entry. */
export function parseDnsEntry(address: string | number): DnsPeers | undefined {
  const entry = String(address).trim().toLowerCase();
  const { service } = SERVICE_ENTRY.exec(entry)?.groups ?? {};
  if (service !== undefined) return { entry, host: service, port: undefined };
  const { host, port } = HOST_ENTRY.exec(entry)?.groups ?? {};
  const isValid = host !== undefined && Number(port) >= 1 && Number(port) <= MAX_PORT;
  return isValid ? { entry, host, port: Number(port) } : undefined;
}

/**
 * Returns the canonical URL for the argument of `addPeer`.
 * @throws RumeurError `ARGUMENT_INVALID` for a malformed address or a DNS entry
 */
export function parseAddedPeer(address: string): string {
  if (!isDnsEntry(address)) return parsePeerUrl(address);
  throw invalidArgument(
    'addPeer takes the address of one peer, not a dns: entry',
    'add the entry to "peers" in the config or to RUMEUR_PEERS, and restart the peer',
  );
}
