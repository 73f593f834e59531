// Makes calls under concurrent parent spans, and prints the children of each parent as JSON.
import { createRequire } from 'node:module';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { openShared, Peer } from 'rumeur';
import { connect } from 'rumeur/client';
import './rumeur-tracing.mjs';

const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
provider.register();

const config = { port: 0, storage: 'memory', log: { level: 'silent' } };
const peer = await Peer.open(config);
const databases = {
  client: await connect(peer.url),
  cluster: await connect({ endpoints: [peer.url] }),
  commonjs: await createRequire(import.meta.url)('rumeur/client').connect(peer.url),
  shared: await openShared({ port: 0, dataDir: 'data', log: config.log }),
  peer,
};

const children = {};
const traceRequest = ([name, db]) =>
  provider.getTracer('app').startActiveSpan(name, async (parent) => {
    await db.set('city', 'Lyon');
    await db.get('').catch(() => undefined);
    await provider.forceFlush();
    children[name] = exporter
      .getFinishedSpans()
      .filter((span) => span.parentSpanContext?.spanId === parent.spanContext().spanId)
      .map((span) => ({ name: span.name, status: span.status.code, error: span.attributes['error.type'] }));
  });
await Promise.all(Object.entries(databases).map(traceRequest));
for (const db of Object.values(databases)) await db.close();
console.log(JSON.stringify(children));
