/** Users who come from Redis paste its URL wherever Rumeur takes an address, a config or a location. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { inspect } from 'node:util';
import { connect } from '../../../src/client/connect.ts';
import { configFromEnv, openShared, type Peer } from '../../../src/index.ts';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const SECRET = 's3cr3t';
const URLS = [
  `redis://:${SECRET}@localhost:6379/0`,
  `http://ada:${SECRET}/#@${SECRET}@localhost:3001`,
  `s3://ada:${SECRET.repeat(60)}@backups/`,
];

const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  peer = await fixture.openWith();
});
afterAll(() => fixture.close());

const CALLS: Record<string, (url: string) => unknown> = {
  connect: (url) => connect(url),
  endpoints: (url) => connect({ endpoints: [url] }),
  openShared: (url) => openShared(url),
  peers: (url) => fixture.openWith({ peers: [url] }),
  'peers as text': (url) => fixture.openWith({ peers: url as never }),
  dns: (url) => fixture.openWith({ peers: [`dns:${url}`] }),
  host: (url) => fixture.openWith({ host: url }),
  advertise: (url) => fixture.openWith({ advertise: url }),
  'an unknown field': (url) => fixture.openWith({ url } as never),
  connectors: (url) => fixture.openWith({ connectors: { copy: { to: url } } } as never),
  restoreFrom: (url) => fixture.openWith({ dataDir: fixture.createFolder() }, { restoreFrom: url }),
  variables: (url) => configFromEnv({ PORT: url, PEERS: url }),
  addPeer: (url) => peer.addPeer(url),
  removePeer: (url) => peer.removePeer(url),
  verify: (url) => peer.verify({ peer: url }),
  adapter: (url) => new RumeurKeyvStore(url as never),
};

const COMMANDS = [
  'URL',
  'URL status',
  '--url URL status',
  '--uri=URL status',
  'join URL',
  'backup verify URL',
];
const PEER_COMMANDS = ['addPeer URL', 'status URL', 'backup create URL', 'import URL'];

describe.each(URLS.map((url) => [url.slice(0, 20), url]))(
  'no error repeats the password of %s',
  (_start, url) => {
    test.each(Object.entries(CALLS))('%s', async (_name, call) => {
      const error = await Promise.resolve(url)
        .then(call)
        .catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({ name: 'RumeurError' });
      expect(inspect(error, { depth: null })).not.toContain(SECRET);
    });

    test.each([...COMMANDS, ...PEER_COMMANDS.map((command) => `--url PEER ${command}`)])(
      'rumeur %s',
      async (command) => {
        const args = command.replace('PEER', peer.url).replace('URL', url).split(' ');
        const { code, stdout, stderr } = await cli(args, { cwd: fixture.folder });
        expect(code).not.toBe(0);
        expect(stdout + stderr).not.toContain(SECRET);
      },
    );
  },
);
