/** The rumeur sink deletes its own values and no others, also if they have not reached its peer. */
import { expect, test } from '@jest/globals';
import { type ConnectorDefinition, runConnector } from '../../../../src/connectors/index.ts';
import type { Peer } from '../../../../src/index.ts';
import { type Fixture, waitForValue, withFixture } from '../../ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { openRumeurSink } from './open-rumeur-sink.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

function startRunner(fixture: Fixture, source: Peer, target: Peer) {
  const definition: ConnectorDefinition = {
    from: { bucket: 'default' },
    to: { type: 'rumeur', endpoints: [target.url], bucket: 'default', acks: 1 },
  };
  const ending = new AbortController();
  const lines: string[] = [];
  const onLog = (_level: string, line: string): void => void lines.push(line);
  const running = runConnector(source, 'c', definition, { signal: ending.signal, onLog });
  return fixture.track({
    lines,
    close() {
      ending.abort();
      return running;
    },
  });
}

test(
  "a new connector keeps another writer's value in transit",
  withFixture(async (fixture) => {
    const otherWriter = await fixture.openPeer({ dataDir: `${fixture.folder}/other` });
    await otherWriter.set('k', 1);
    const target = await fixture.openPeer({ dataDir: `${fixture.folder}/target` });
    const sink = await openRumeurSink(fixture, target, 'default');
    const record = { id: '', bucket: 'origin', key: 'k', version: '', value: undefined };
    await sink.write({ records: [record], checkpoint: '' });
    await target.set('last', 1);
    await target.addPeer(otherWriter.url);
    await waitForValue(otherWriter, 'last', 1);
    expect(await otherWriter.get('k')).toBe(1);
  }),
);

test.each([{ restartsRunner: false }, { restartsRunner: true }])(
  'a connector continues while a peer of the target is down, and then deletes its values there: %j',
  ({ restartsRunner }) =>
    withFixture(async (fixture) => {
      const source = await fixture.openPeer();
      const open = (name: string, ...peers: string[]): Promise<Peer> =>
        fixture.openPeer({ dataDir: `${fixture.folder}/${name}`, peers });
      const first = await open('first');
      const joined = await open('second', first.url);
      await eventually('the peers know each other', async () => {
        const { placement } = await joined.showBucket('default');
        return placement[0]?.holders.length === 2;
      });
      await joined.close();

      const former = startRunner(fixture, source, first);
      await source.set('own', 1);
      await waitForValue(first, 'own', 1);
      await first.set('foreign', 1);
      await former.close();
      await first.close();

      const second = await open('second');
      await source.set('foreign', 2);
      await source.delete('foreign');
      await source.delete('own');
      const runner = startRunner(fixture, source, second);
      // The second batch starts after the checkpoint of the first.
      for (const value of [1, 2]) {
        await source.set('last', value);
        await waitForValue(second, 'last', value);
      }
      expect(runner.lines.join()).toContain('will sweep');
      if (restartsRunner) await runner.close();

      const returned = await open('first', second.url);
      if (restartsRunner) startRunner(fixture, source, second);
      await waitForValue(returned, 'own', undefined);
      expect(await returned.get('foreign')).toBe(1);
    })(),
  60_000,
);

test.each([{ policy: 'lww' }, { shards: 4, replicas: 1 }, { policy: 'leader', voters: 1 }] as const)(
  'the sink catches up with a healthy target: %j',
  (layout) =>
    withFixture(async (fixture) => {
      const peer = await fixture.openPeer({ dataDir: `${fixture.folder}/peer` });
      await fixture.openPeer({ dataDir: `${fixture.folder}/other`, peers: [peer.url] });
      await peer.createBucket('copy', layout);
      const sink = await openRumeurSink(fixture, peer, 'copy');
      await eventually('the sink has caught up', () => sink.isBehind === false);
    })(),
);
