import type { ConfigInput, OpenOptions, Peer } from '../../../../src/index.ts';
import { JWT_CLAIMS, JwtSigner } from '../../../tools/jwt-signer.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';

export const signer = new JwtSigner();
export const JWT_CONFIG = { ...JWT_CLAIMS, grants: ['read,write *:users/{sub}/*', 'read default:motd'] };

export const refusal = (reason: string) => ({ code: 'UNAUTHENTICATED', details: { reason } });

export const send = (
  peer: { url: string },
  token: string,
  path = '/whoami',
  method = 'GET',
): Promise<Response> => fetch(peer.url + path, { method, headers: { authorization: `Bearer ${token}` } });

/** Returns `ok`, or the reason or code of the refusal. */
export async function tryToken(peer: { url: string }, token: string): Promise<string> {
  const response = await send(peer, token);
  const body = (await response.json()) as { code?: string; details?: { reason: string } };
  return body.details?.reason ?? body.code ?? 'ok';
}

/** Secure peers that accept the tokens of `signer`. */
export class JwtPeers extends PeerFixture {
  readonly keyFile = this.write('app.pub', signer.pem);

  constructor() {
    super(SECURE);
  }

  override open(name: string, config: Partial<ConfigInput> = {}, options?: OpenOptions): Promise<Peer> {
    const security = { jwt: { ...JWT_CONFIG, keyFile: this.keyFile } };
    return super.open(name, { security, ...config }, options);
  }

  async readMetrics(peer: Peer): Promise<string> {
    const response = await send(peer, this.read(peer, 'adminToken'), '/metrics');
    return response.text();
  }

  async readTableSize(peer: Peer, table: string): Promise<number> {
    const sample = new RegExp(`^rumeur_table_size\\{table="${table}".*\\} (\\d+)$`, 'm');
    return Number(sample.exec(await this.readMetrics(peer))?.[1]);
  }
}
