import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { listOwnAddresses } from './ensure-own-certificate.ts';

/** RFC 5737 reserves this address for documentation, so only the default route leads to it. */
const DISTANT_ADDRESS = '203.0.113.1';
const DISCARD_PORT = 9;

/**
 * Returns the address at which other machines most likely reach this one. It prefers the adapter of the
 * default route, because a laptop may list the adapter of a virtual machine first.
 */
export async function findOwnAddress(): Promise<string | undefined> {
  const addresses = listOwnAddresses();
  const routed = await findDefaultRouteAddress();
  return addresses.find((address) => address === routed) ?? addresses[0];
}

/** Connecting a UDP socket selects its local address, and sends nothing. */
async function findDefaultRouteAddress(): Promise<string | undefined> {
  const socket = createSocket('udp4');
  try {
    socket.connect(DISCARD_PORT, DISTANT_ADDRESS);
    await once(socket, 'connect');
    return socket.address().address;
  } catch {
    // This machine has no default route for IPv4.
    return undefined;
  } finally {
    socket.close();
  }
}
