/** Targets whose servers record every change, so that a test also sees a state that lasted only a moment. */
import { Postgres } from '../../../tools/postgres.ts';
import { RedisServer } from '../../../tools/redis-server.ts';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TargetChange } from './workload.ts';

export interface RecordedTarget {
  /** The name of the connector. */
  readonly name: string;
  readonly server: Pick<Postgres, 'url' | 'start' | 'kill' | 'stop'>;
  /** The `to` field of the connector, without the URL. */
  readonly to: object;
  prepare(): Promise<void>;
  /** Returns the current value of each key. */
  read(): Promise<Map<string, unknown>>;
  /** Returns the committed changes, in order for each key. */
  readHistory(): Promise<TargetChange[]>;
}

/** The trigger runs while its transaction locks the row, so `id` orders the changes of a key. */
const SCHEMA = `
  CREATE TABLE copy (bucket text, key text, value jsonb, bytes bytea, version text, expires_at timestamptz,
    PRIMARY KEY (bucket, key));
  CREATE TABLE history (id bigserial, key text, write integer);
  CREATE FUNCTION record_change() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO history (key, write) VALUES (coalesce(NEW.key, OLD.key), (NEW.value->>'write')::integer);
    RETURN NULL;
  END $$;
  CREATE TRIGGER record_change AFTER INSERT OR UPDATE OR DELETE ON copy
    FOR EACH ROW EXECUTE FUNCTION record_change()`;

export function createPostgresTarget(): RecordedTarget {
  const server = new Postgres();
  return {
    name: 'postgres',
    server,
    to: { type: 'postgres', table: 'copy' },
    async prepare() {
      await server.query(SCHEMA);
    },
    async read() {
      const rows = await server.query<{ key: string; value: unknown }>('SELECT key, value FROM copy');
      return new Map(rows.map(({ key, value }) => [key, value]));
    },
    async readHistory() {
      const query = 'SELECT key, write FROM history ORDER BY id';
      const rows = await server.query<{ key: string; write: number | null }>(query);
      return rows.map(({ key, write }) => ({ key, write: write ?? undefined }));
    },
  };
}

const REDIS_PREFIX = 'redis:default:';

/** The append-only file has each effect of a script and each expiry, and it survives `kill -9`. */
export function createRedisTarget(): RecordedTarget {
  const server = new RedisServer();
  return {
    name: 'redis',
    server,
    to: { type: 'redis' },
    // Redis rewrites the file only above 64 MB, which the test does not reach.
    prepare: () => Promise.resolve(),
    read: () => server.readRecords(REDIS_PREFIX),
    async readHistory() {
      const [, folder = ''] = await server.command<string[]>('CONFIG', 'GET', 'dir');
      const directory = join(folder, 'appendonlydir');
      const files = readdirSync(directory).filter((name) => name.endsWith('.incr.aof'));
      const firstFile = 'appendonly.aof.1.incr.aof';
      if (files.join() !== firstFile) throw new Error('Redis has rewritten its history');
      const history = readFileSync(join(directory, firstFile), 'utf8');
      return parseCommands(history).flatMap(toChange);
    },
  };
}

/** Parses RESP arrays of bulk strings. No argument in this test has a line break or starts with `*`. */
function parseCommands(text: string): string[][] {
  // A command starts with `*<count>`. Each argument then has a line for its length and one for its text.
  const commands = text.split(/^\*\d+\r\n/m);
  return commands.map((command) => {
    const lines = command.split('\r\n');
    return lines.filter((_, i) => i % 2 === 1);
  });
}

function toChange([command = '', name = '', value = '']: readonly string[]): TargetChange[] {
  if (!name.startsWith(REDIS_PREFIX)) return [];
  const key = name.slice(REDIS_PREFIX.length);
  const verb = command.toUpperCase();
  if (verb === 'DEL' || verb === 'UNLINK') return [{ key }];
  if (verb === 'SET') {
    const { write } = JSON.parse(value) as { write: number };
    return [{ key, write }];
  }
  throw new Error(`unexpected command ${command} for ${name}`);
}
