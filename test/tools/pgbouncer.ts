import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { OWNER, type Postgres } from './postgres.ts';
import { RestartableServer } from './restartable-server.ts';

/** PgBouncer in transaction mode. All clients share one server connection, and so any state left in it. */
export class PgBouncer extends RestartableServer {
  protected readonly program = 'pgbouncer';
  readonly #server: Postgres;

  constructor(server: Postgres) {
    super();
    this.#server = server;
  }

  get url(): string {
    return `postgres://rumeur@127.0.0.1:${this.port}/postgres`;
  }

  protected listArguments(): string[] {
    const { port, username, password } = new URL(this.#server.url);
    const lines = [
      '[databases]',
      `postgres = host=127.0.0.1 port=${port} user=${username} password=${password}`,
      '[pgbouncer]',
      'listen_addr = 127.0.0.1',
      `listen_port = ${this.port}`,
      'unix_socket_dir =',
      'auth_type = any',
      'pool_mode = transaction',
      'default_pool_size = 1',
    ];
    const file = join(this.folder, 'pgbouncer.ini');
    writeFileSync(file, lines.join('\n'));
    return OWNER ? ['--user', 'nobody', file] : [file];
  }

  protected probe(): Promise<unknown> {
    return this.#server.query('SELECT 1', [], this.url);
  }
}
