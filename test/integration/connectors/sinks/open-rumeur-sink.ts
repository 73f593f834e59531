import { parseConnector } from '../../../../src/contract/connectors/definition.ts';
import { loadSink } from '../../../../src/connectors/load-sink.ts';
import type { Sink } from '../../../../src/contract/connectors/sink.ts';
import { TargetSession } from '../../../../src/connectors/target-session.ts';
import type { Database } from '../../../../src/index.ts';
import type { Fixture } from '../../ephemeral/fixture.ts';

/** Opens a sink to a bucket of `source`. */
export async function openRumeurSink(fixture: Fixture, source: Database, bucket: string): Promise<Sink> {
  const connector = parseConnector('c', {
    from: { bucket: 'origin' },
    to: { type: 'rumeur', bucket, acks: 1 },
  });
  const sink = await loadSink(connector);
  const target = fixture.track(new TargetSession(sink, connector));
  await target.open({ source, readSecret: () => Promise.resolve(''), isTakeover: false });
  return target.sink;
}
