/** Loads the code that a definition names. Each sink is a separate module, which loads its own driver. */
import { pathToFileURL } from 'node:url';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import { type ConnectorTransform, isSink, type ParsedConnector } from '../contract/connectors/definition.ts';
import type { Sink } from '../contract/connectors/sink.ts';

/** @throws `CONFIG_INVALID` */
export async function loadSink({ to }: ParsedConnector): Promise<Sink> {
  if (isSink(to)) return to;
  switch (to.type) {
    case 'postgres': {
      const { PostgresSink } = await import('./sinks/postgres.ts');
      return new PostgresSink(to);
    }
    case 'redis': {
      const { RedisSink } = await import('./sinks/redis.ts');
      return new RedisSink(to);
    }
    case 'nats': {
      const { createNatsSink } = await import('./sinks/nats.ts');
      return createNatsSink(to);
    }
    case 'webhook': {
      const { WebhookSink } = await import('./sinks/webhook.ts');
      return new WebhookSink(to);
    }
    case 'rumeur': {
      const { RumeurSink } = await import('./sinks/rumeur.ts');
      return new RumeurSink(to);
    }
    case 'module':
      return loadUserSink(to.module, to.options);
  }
}

/** @throws `CONFIG_INVALID` */
export async function loadTransform({ transform }: ParsedConnector): Promise<ConnectorTransform | undefined> {
  if (typeof transform !== 'string') return transform;
  return (await importFunction(transform)) as ConnectorTransform;
}

async function loadUserSink(path: string, options: object): Promise<Sink> {
  const createSink = await importFunction(path);
  const sink = await createSink(options);
  if (isSink(sink)) return sink;
  throw new RumeurError('CONFIG_INVALID', `the default export of ${path} did not return a sink`, {
    hint: 'return an object with a "write" method',
  });
}

async function importFunction(path: string): Promise<(argument: object) => unknown> {
  try {
    const module = (await import(pathToFileURL(path).href)) as { default?: unknown };
    if (typeof module.default !== 'function') throw new TypeError('its default export is not a function');
    return module.default as (argument: object) => unknown;
  } catch (cause) {
    throw new RumeurError('CONFIG_INVALID', `cannot load ${path}: ${toRumeurError(cause).message}`, {
      hint: 'correct the module or its path, then restart the runner',
      cause,
    });
  }
}
