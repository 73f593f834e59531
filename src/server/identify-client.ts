import { unmapIPv4 } from '../model/base/host-formats.ts';
import type { AuthContext, ClientSource } from '../services/dispatcher.ts';

interface RemoteEnd {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

export function identifyClient(
  transport: ClientSource['transport'],
  auth: AuthContext,
  { remoteAddress, remotePort }: RemoteEnd,
): ClientSource {
  const socketAddress = remoteAddress === undefined ? null : unmapIPv4(remoteAddress);
  const address = auth.address ?? socketAddress;
  // Behind a proxy, the port belongs to the proxy.
  const port = address === socketAddress ? (remotePort ?? null) : null;
  return { token: auth.identity.name, address, port, transport };
}
