import { createClient } from 'redis';
import { RestartableServer } from './restartable-server.ts';

/** A Redis server on loopback that requires a password. It flushes each write before it replies. */
export class RedisServer extends RestartableServer {
  readonly password = 'redis-s3cr3t';

  get url(): string {
    return `redis://:${this.password}@127.0.0.1:${this.port}`;
  }

  /** Runs one command on a new connection. */
  async command<T = unknown>(...args: string[]): Promise<T> {
    // In RESP 2, a reply is a flat array instead of a map.
    const client = createClient({ url: this.url, RESP: 2, socket: { reconnectStrategy: false } });
    // The pending call rejects with the same error.
    await client.on('error', () => undefined).connect();
    try {
      return await client.sendCommand<T>(args);
    } finally {
      if (client.isOpen) client.destroy();
    }
  }

  /**
   * Returns the JSON values that the Redis sink has stored under a key prefix, as of one instant. Each key of
   * the result is `<bucket>:<key>`.
   */
  async readRecords(keyPrefix: string): Promise<Map<string, unknown>> {
    const script = `local rows = {}
      for i, key in ipairs(redis.call('KEYS', '*')) do
        if key:sub(1, #ARGV[1]) == ARGV[1] and redis.call('TYPE', key).ok == 'string' then
          rows[#rows + 1] = { key:sub(#ARGV[1] + 1), redis.call('GET', key) }
        end
      end
      return rows`;
    const rows = await this.command<[string, string][]>('EVAL', script, '0', keyPrefix);
    return new Map(rows.map(([key, text]) => [key, JSON.parse(text)]));
  }

  protected readonly program = 'redis-server';

  protected listArguments(): string[] {
    const settings = {
      bind: '127.0.0.1',
      port: String(this.port),
      dir: this.folder,
      requirepass: this.password,
      appendonly: 'yes',
      appendfsync: 'always',
      save: '',
    };
    return Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]);
  }

  protected probe(): Promise<unknown> {
    return this.command('PING');
  }
}
