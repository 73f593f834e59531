/** Runs the installed package with the newest and with a refused version of each library, against real servers. */
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { join } from 'node:path';
import { ROOT } from '../../tools/markdown.ts';
import { NatsServer } from '../../tools/nats-server.ts';
import { Postgres } from '../../tools/postgres.ts';
import { RedisServer } from '../../tools/redis-server.ts';
import { Seaweed } from '../../tools/seaweed.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';
import { RUN_TIMEOUT_MS, runIn } from '../stacks/installed-project.ts';
import { NEWEST, OLDEST, REFUSED } from './library-versions.ts';

jest.setTimeout(RUN_TIMEOUT_MS);

const redis = new RedisServer();
const postgres = new Postgres();
const nats = new NatsServer();
const seaweed = new Seaweed();
const servers = [redis, postgres, nats, seaweed];
beforeAll(() => Promise.all(servers.map((server) => server.start())));
afterAll(() => Promise.all(servers.map((server) => server.stop())));

/** Installs a project for the current `describe` block. Returns a function that runs the probe of a library. */
function useProject(
  versions: typeof OLDEST,
  companions: readonly string[],
): (library: string) => Promise<string> {
  let project: UserProject;
  beforeAll(async () => {
    const libraries = Object.entries(versions).map(([name, version]) => `${name}@${version}`);
    project = await createUserProject(
      [...libraries, ...companions],
      join(ROOT, 'test/system/package/probes'),
    );
  }, INSTALL_TIMEOUT_MS);
  afterAll(() => project.remove());
  return (library) => {
    const urls = { REDIS_URL: redis.url, POSTGRES_URL: postgres.url, NATS_URL: nats.url };
    return runIn(project.directory, [process.execPath, 'main.mjs', library], {
      ...urls,
      ...seaweed.variables(),
    });
  };
}

describe('the newest version', () => {
  const companions = ['express@5', '@keyv/redis@6.3.0', '@nats-io/transport-node@3.5.0'];
  const probe = useProject(NEWEST, [...companions, 'fastify@5', '@fastify/cookie@11', 'ioredis@5']);

  test.each(Object.keys(NEWEST))('of %s works', async (library) => {
    expect(await probe(library)).toBe('works\n');
  });
});

describe('an unsupported project', () => {
  const probe = useProject(REFUSED, ['fastify@4', '@fastify/cookie@9']);

  test.each(Object.keys(REFUSED))('an old %s is refused by name', async (library) => {
    const minimum = OLDEST[library]?.replace(/(\.0)?\.\d+$/, '');
    await expect(probe(library)).rejects.toThrow(
      new RegExp(`${library}\\W+ is too old: Rumeur needs ${minimum} or`),
    );
  });

  test('a missing library is named', async () => {
    await expect(probe('express-session')).rejects.toThrow("Cannot find package 'express-session'");
  });
});
